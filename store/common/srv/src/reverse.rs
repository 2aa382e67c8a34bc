//! Finds all names of an address, as Go does.
//!
//! libc returns only the first name. A pod has one for each service that selects it, and its certificate may cover only
//! one of them.

use std::net::IpAddr;

use simple_dns::TYPE;
use simple_dns::rdata::RData;

use crate::Resolver;

/// The names in the hosts file or, if it has none, in the DNS.
pub async fn names_of(address: IpAddr) -> Result<Vec<String>, String> {
    let reading = tokio::task::spawn_blocking(|| std::fs::read("/etc/hosts")).await;
    let hosts: Vec<u8> = reading.ok().and_then(Result::ok).unwrap_or_default();
    let names = in_hosts_file(&String::from_utf8_lossy(&hosts), address);
    if names.is_empty() { Resolver::system()?.names_of(address).await } else { Ok(names) }
}

fn in_hosts_file(text: &str, address: IpAddr) -> Vec<String> {
    let lines = text.lines().filter_map(|line| {
        let mut words = line.split('#').next()?.split_whitespace();
        let listed: IpAddr = words.next()?.parse().ok()?;
        (listed.to_canonical() == address).then_some(words)
    });
    lines.flatten().map(str::to_owned).collect()
}

impl Resolver {
    /// The names in the PTR records of `address`.
    pub async fn names_of(&self, address: IpAddr) -> Result<Vec<String>, String> {
        let records = self.ask_any(&reverse_name(address), TYPE::PTR).await?;
        let names = records.into_iter().filter_map(|record| match record {
            RData::PTR(name) => Some(name.0.to_string()),
            _ => None,
        });
        Ok(names.collect())
    }
}

fn reverse_name(address: IpAddr) -> String {
    let (labels, zone): (Vec<String>, &str) = match address {
        IpAddr::V4(address) => {
            (address.octets().iter().rev().map(u8::to_string).collect(), "in-addr")
        }
        IpAddr::V6(address) => {
            (format!("{:032x}", address.to_bits()).chars().rev().map(String::from).collect(), "ip6")
        }
    };
    format!("{}.{zone}.arpa", labels.join("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_lines_and_aliases_of_the_hosts_file_count() {
        let text = "10.0.0.1 a\tb # c\n# 10.0.0.1 d\n10.0.0.11 e\nnonsense\n\n10.0.0.1 f\n";
        assert_eq!(in_hosts_file(text, [10, 0, 0, 1].into()), ["a", "b", "f"]);
    }

    #[test]
    fn a_reverse_name_lists_the_address_backwards() {
        assert_eq!(reverse_name([10, 0, 2, 1].into()), "1.2.0.10.in-addr.arpa");
        let expected = format!("a.1.{}d.f.0.0.ip6.arpa", "0.".repeat(26));
        assert_eq!(reverse_name("fd::1a".parse().unwrap()), expected);
    }
}
