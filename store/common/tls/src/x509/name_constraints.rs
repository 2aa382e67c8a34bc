//! A CA's constraints on the names in certificates (RFC 5280, 4.2.1.10).

use std::net::IpAddr;

use super::der::{Invalid, Reader, SEQUENCE, constructed, ensure};
use super::mailbox::Mailbox;
use super::names::{DNS, EMAIL, IP, Names, URI, ascii, is_domain};
use super::networks::{Network, PermittedNetworks};

#[derive(Debug)]
pub(super) struct NameConstraints {
    permitted: Subtrees,
    excluded: Subtrees,
    permitted_networks: PermittedNetworks,
}

/// Either the permitted or the excluded names.
#[derive(Debug, Default)]
struct Subtrees {
    dns: Vec<String>,
    networks: Vec<Network>,
    emails: Vec<EmailRule>,
    uri_hosts: Vec<String>,
    /// Whether a constraint is of another kind.
    has_unknown: bool,
}

#[derive(Debug)]
enum EmailRule {
    Mailbox(Mailbox),
    Domain(String),
}

impl Subtrees {
    fn read(list: Reader<'_>) -> Result<Self, Invalid> {
        let domain = |bytes| {
            let text = ascii(bytes)?;
            ensure(text != "." && is_domain(text.strip_prefix('.').unwrap_or(text)))?;
            Ok(text.to_owned())
        };
        let mut subtrees = Self::default();
        for (tag, bytes) in list.records(|mut fields| fields.any())? {
            match tag {
                DNS => subtrees.dns.push(domain(bytes)?),
                EMAIL if bytes.contains(&b'@') => {
                    subtrees.emails.push(EmailRule::Mailbox(Mailbox::parse(ascii(bytes)?)?));
                }
                EMAIL => subtrees.emails.push(EmailRule::Domain(domain(bytes)?)),
                URI if ascii(bytes)?.parse::<IpAddr>().is_ok() => return Err(Invalid),
                URI => subtrees.uri_hosts.push(domain(bytes)?),
                IP => subtrees.networks.push(Network::parse(bytes)?),
                _ => subtrees.has_unknown = true,
            }
        }
        Ok(subtrees)
    }
}

impl NameConstraints {
    pub(super) fn read(value: Reader<'_>) -> Result<Self, Invalid> {
        let mut fields = value.only(SEQUENCE)?;
        let permitted = fields.optional(constructed(0), Reader::read)?.unwrap_or_default();
        let excluded = fields.optional(constructed(1), Reader::read)?.unwrap_or_default();
        ensure(fields.is_empty() && !(permitted.is_empty() && excluded.is_empty()))?;
        let (permitted, excluded) = (Subtrees::read(permitted)?, Subtrees::read(excluded)?);
        let permitted_networks = PermittedNetworks::new(&permitted.networks);
        Ok(Self { permitted, excluded, permitted_networks })
    }

    pub(super) fn are_understood(&self) -> bool {
        !self.permitted.has_unknown && !self.excluded.has_unknown
    }

    /// Returns a name that violates the constraints, if there is one.
    pub(super) fn violation(&self, names: &Names) -> Option<String> {
        let Self { permitted, excluded, permitted_networks } = self;
        let dns = names.dns.iter().find(|name| !allows_domain(&permitted.dns, &excluded.dns, name));
        let uri = names.uri_hosts.iter().find(|host| {
            uri_domain(host)
                .is_none_or(|name| !allows_domain(&permitted.uri_hosts, &excluded.uri_hosts, name))
        });
        let email = names.emails.iter().find(|email| {
            !Mailbox::parse(email).is_ok_and(|mailbox| self.allows_mailbox(&mailbox))
        });
        let address = names.addresses.iter().find(|address| {
            !permitted_networks.allow(**address)
                || excluded.networks.iter().any(|network| network.contains(**address))
        });
        dns.or(uri).or(email).cloned().or(address.map(IpAddr::to_string))
    }

    fn allows_mailbox(&self, mailbox: &Mailbox) -> bool {
        let matches = |rules: &[EmailRule], matches_domain: fn(&str, &str) -> bool| {
            rules.iter().any(|rule| match rule {
                EmailRule::Mailbox(exact) => exact == mailbox,
                EmailRule::Domain(rule) => matches_domain(rule, &mailbox.domain),
            })
        };
        (self.permitted.emails.is_empty() || matches(&self.permitted.emails, covers))
            && !matches(&self.excluded.emails, excludes)
    }
}

/// Removes the port. Returns `None` if the host is missing, is an IP address, or is a list.
fn uri_domain(host: &str) -> Option<&str> {
    let name = match host.rsplit_once(':') {
        Some((name, _)) if name.contains([':', ']']) => return None,
        Some((name, _)) => name,
        None => host,
    };
    (!host.is_empty() && name.parse::<IpAddr>().is_err()).then_some(name)
}

fn allows_domain(permitted: &[String], excluded: &[String], name: &str) -> bool {
    is_domain(name)
        && (permitted.is_empty() || permitted.iter().any(|rule| covers(rule, name)))
        && !excluded.iter().any(|rule| excludes(rule, name))
}

/// A rule covers itself and its subdomains. With a leading dot, it covers only the subdomains.
fn covers(rule: &str, name: &str) -> bool {
    let split = name.len().checked_sub(rule.len()).and_then(|at| name.split_at_checked(at));
    split.is_some_and(|(head, tail)| {
        let is_whole = rule.starts_with('.') || head.is_empty() || head.ends_with('.');
        rule.is_empty() || (is_whole && tail.eq_ignore_ascii_case(rule))
    })
}

/// `*.example.com` also stands for an excluded `a.example.com`.
fn excludes(rule: &str, name: &str) -> bool {
    let parents = name.split_once('.').zip(rule.split_once('.'));
    let are_siblings = parents.is_some_and(|(own, other)| own.1.eq_ignore_ascii_case(other.1));
    covers(rule, name) || (name.starts_with('*') && are_siblings)
}
