//! Like etcd, advertises the machine's address instead of the default URLs if the member listens on `0.0.0.0`.

use std::fs;
use std::net::Ipv4Addr;

use detcd_node::config::Config;

pub(super) fn advertise(config: &mut Config, address: impl Fn() -> Option<Ipv4Addr>) {
    let replacement = |listened: &[String]| {
        let (_, port) = listened.first()?.split_once("://0.0.0.0:")?;
        Some(format!("http://{}:{port}", address()?))
    };
    let defaults = Config::default();
    if config.advertise_client_urls == defaults.advertise_client_urls
        && let Some(url) = replacement(&config.listen_client_urls)
    {
        config.advertise_client_urls = vec![url];
    }
    // A list of founders that names another URL would no longer fit.
    if config.initial_advertise_peer_urls == defaults.initial_advertise_peer_urls
        && let Some(url) = replacement(&config.listen_peer_urls)
        && (config.initial_cluster.contains(&url)
            || config.initial_cluster.is_empty() && config.name != defaults.name)
    {
        config.initial_advertise_peer_urls = vec![url];
    }
}

/// This machine's address on the interface of the default route.
pub(super) fn address() -> Option<Ipv4Addr> {
    let [routes, trie] = ["/proc/net/route", "/proc/net/fib_trie"].map(fs::read_to_string);
    address_in(&routes.ok()?, &trie.ok()?)
}

fn address_in(routes: &str, trie: &str) -> Option<Ipv4Addr> {
    let bits = |hex| u32::from_str_radix(hex, 16).ok().map(u32::from_be);
    let routes =
        routes.lines().filter_map(|line| match line.split_whitespace().collect::<Vec<_>>()[..] {
            [interface, network, _, _, _, _, _, mask, ..] => {
                Some((interface, bits(network)?, bits(mask)?))
            }
            _ => None,
        });
    let (default, ..) = routes.clone().find(|(.., mask)| *mask == 0)?;
    let network_size = |address: &Ipv4Addr| {
        let fitting =
            routes.clone().filter(|(_, network, mask)| address.to_bits() & mask == *network);
        fitting.min_by_key(|(.., mask)| !mask).filter(|it| it.0 == default).map(|(.., mask)| !mask)
    };
    let lines = trie.lines().zip(trie.lines().skip(1));
    let own = lines.filter(|(_, kind)| kind.trim() == "/32 host LOCAL");
    let own = own.filter_map(|(line, _)| line.rsplit(' ').next()?.parse::<Ipv4Addr>().ok());
    // A pod's address may have no route of its own.
    let ranked = own.filter(|it| !it.is_loopback()).filter_map(|it| Some((network_size(&it)?, it)));
    ranked.min().map(|(_, address)| address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_default_urls_of_a_member_on_all_addresses_are_replaced() {
        let advertised = |host: &str, client: &str, cluster: &str| {
            let mut config = Config {
                name: "a".to_owned(),
                listen_client_urls: vec![format!("http://{host}:1")],
                listen_peer_urls: vec![format!("http://{host}:2")],
                advertise_client_urls: vec![format!("http://{client}:2379")],
                initial_cluster: cluster.to_owned(),
                ..Config::default()
            };
            advertise(&mut config, || Some([10, 0, 0, 9].into()));
            let urls = [config.advertise_client_urls, config.initial_advertise_peer_urls];
            urls.concat().join(" ").replace("http://", "")
        };
        assert_eq!(advertised("0.0.0.0", "localhost", ""), "10.0.0.9:1 10.0.0.9:2");
        assert_eq!(advertised("0.0.0.0", "a", "a=http://10.0.0.9:2"), "a:2379 10.0.0.9:2");
        assert_eq!(advertised("0.0.0.0", "a", "a=http://localhost:2380"), "a:2379 localhost:2380");
        assert_eq!(advertised("10.0.0.0", "localhost", ""), "localhost:2379 localhost:2380");
    }

    #[test]
    fn the_address_is_that_of_the_default_interface() {
        let route = |name, network: [u8; 4], mask: [u8; 4]| {
            let [network, mask] = [network, mask].map(u32::from_ne_bytes);
            format!("{name}\t{network:08X}\t0\t1\t0\t0\t0\t{mask:08X}\t0\t0\t0\n")
        };
        let own = ["10.0.0.1", "127.0.0.1", "172.16.0.5", "192.168.1.7"];
        let trie = own.map(|it| format!("  |-- {it}\n     /32 host LOCAL\n")).concat();
        let mut routes = route("bridge", [10, 0, 0, 0], [255, 0, 0, 0]);
        assert_eq!(address_in(&routes, &trie), None);
        routes += &route("eth0", [0; 4], [0; 4]);
        assert_eq!(address_in(&routes, &trie), own[2].parse().ok());
        routes += &route("eth0", [192, 168, 1, 0], [255, 255, 255, 0]);
        assert_eq!(address_in(&routes, &trie), own[3].parse().ok());
    }
}
