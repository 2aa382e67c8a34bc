//! The names in a certificate, and a CA's constraints on them (RFC 5280, 4.2.1.10).

use std::net::IpAddr;

use x509_parser::asn1_rs::Tag;
use x509_parser::extensions::{GeneralName, GeneralSubtree};

/// The subject alternative names of the four kinds that Go knows.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Names {
    pub(crate) dns: Vec<String>,
    pub(crate) addresses: Vec<IpAddr>,
    emails: Vec<String>,
    /// The host of each URI, without a port; empty if the URI has none.
    uri_hosts: Vec<String>,
}

/// Either the permitted or the excluded names.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Subtrees {
    dns: Vec<String>,
    /// Each has an address and then a mask.
    networks: Vec<Vec<u8>>,
    emails: Vec<String>,
    uri_hosts: Vec<String>,
    /// Whether a constraint is of another kind.
    pub(super) has_unknown: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct NameConstraints {
    pub(super) permitted: Subtrees,
    pub(super) excluded: Subtrees,
}

/// Whether a name that `x509-parser` could not decode is an email address, a DNS name or a URI.
fn is_text(tag: Tag) -> bool {
    matches!(tag.0, 1 | 2 | 6)
}

impl Names {
    /// Returns `None` if a name is malformed.
    pub(super) fn new(all: &[GeneralName<'_>]) -> Option<Self> {
        let ascii = |text: &str| text.is_ascii().then(|| text.to_owned());
        let mut names = Self::default();
        for name in all {
            match *name {
                GeneralName::DNSName(name) => names.dns.push(ascii(name)?),
                GeneralName::RFC822Name(email) => names.emails.push(ascii(email)?),
                GeneralName::URI(uri) => names.uri_hosts.push(uri_host(&ascii(uri)?)?),
                GeneralName::IPAddress(bytes) => {
                    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
                    let v6 = <[u8; 16]>::try_from(bytes).map(IpAddr::from);
                    names.addresses.push(v4.or(v6).ok()?);
                }
                GeneralName::Invalid(tag, _) if is_text(tag) => return None,
                _ => {}
            }
        }
        Some(names)
    }
}

/// Returns `None` if the URI is malformed.
fn uri_host(uri: &str) -> Option<String> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let before_query = uri.split('?').next()?;
    if uri.starts_with(':') || uri.contains(|letter: char| letter.is_ascii_control()) {
        return None;
    }
    let is_scheme = |text: &str| {
        text.starts_with(|first: char| first.is_ascii_alphabetic())
            && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "+-.".contains(letter))
    };
    let rest = match before_query.split_once(':') {
        // The rest is opaque, as in `urn:a:b`.
        Some((scheme, rest)) if is_scheme(scheme) && !rest.starts_with('/') => {
            return Some(String::new());
        }
        Some((scheme, rest)) if is_scheme(scheme) => rest,
        Some((segment, _)) if !segment.contains(['/', '#']) => return None,
        _ => before_query,
    };
    let Some(rest) = rest.strip_prefix("//") else {
        return rest.split('%').skip(1).all(is_escape).then(String::new);
    };
    let authority = rest.split(['/', '#']).next()?.rsplit('@').next()?;
    let host = match authority.rsplit_once(':').filter(|_| !authority.ends_with(']')) {
        Some((host, port)) => port.bytes().all(|byte| byte.is_ascii_digit()).then_some(host)?,
        None => authority,
    };
    let is_valid = is_domain(authority)
        && !host.contains(['%', '\\', '^', '`', '{', '|', '}'])
        && rest.split('%').skip(1).all(is_escape);
    is_valid.then(|| host.to_owned())
}

impl Subtrees {
    /// Returns `None` if a constraint is malformed.
    pub(super) fn new(all: &[GeneralSubtree<'_>]) -> Option<Self> {
        let domain = |text: &str| {
            let is_valid = text != "." && is_domain(text.strip_prefix('.').unwrap_or(text));
            is_valid.then(|| text.to_owned())
        };
        let mut subtrees = Self::default();
        for subtree in all {
            match subtree.base {
                GeneralName::DNSName(name) => subtrees.dns.push(domain(name)?),
                GeneralName::RFC822Name(email) if email.contains('@') => {
                    subtrees.emails.push(mailbox(email).map(|_| email.to_owned())?);
                }
                GeneralName::RFC822Name(name) => subtrees.emails.push(domain(name)?),
                GeneralName::URI(host) if host.parse::<IpAddr>().is_ok() => return None,
                GeneralName::URI(host) => subtrees.uri_hosts.push(domain(host)?),
                GeneralName::IPAddress(bytes) if is_network(bytes) => {
                    subtrees.networks.push(bytes.to_vec());
                }
                GeneralName::IPAddress(_) => return None,
                GeneralName::Invalid(tag, _) if is_text(tag) => return None,
                _ => subtrees.has_unknown = true,
            }
        }
        Some(subtrees)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.dns.len() + self.networks.len() + self.emails.len() + self.uri_hosts.len() == 0
    }
}

impl NameConstraints {
    /// Returns a name that violates the constraints, if there is one.
    pub(super) fn violation(&self, names: &Names) -> Option<String> {
        let Self { permitted, excluded } = self;
        let dns = names.dns.iter().find(|name| !allows_domain(&permitted.dns, &excluded.dns, name));
        let uri = names.uri_hosts.iter().find(|host| {
            let is_name = !host.is_empty() && !host.starts_with('[');
            !is_name
                || host.parse::<IpAddr>().is_ok()
                || !allows_domain(&permitted.uri_hosts, &excluded.uri_hosts, host)
        });
        let email = names.emails.iter().find(|email| {
            mailbox(email).is_none_or(|mailbox| {
                !allows(&permitted.emails, &excluded.emails, |rule| covers_email(rule, mailbox))
            })
        });
        let address = names.addresses.iter().find(|address| {
            !allows(&permitted.networks, &excluded.networks, |network| contains(network, **address))
        });
        dns.or(uri).or(email).cloned().or(address.map(IpAddr::to_string))
    }
}

fn allows<T>(permitted: &[T], excluded: &[T], covers: impl Fn(&T) -> bool) -> bool {
    (permitted.is_empty() || permitted.iter().any(&covers)) && !excluded.iter().any(&covers)
}

fn allows_domain(permitted: &[String], excluded: &[String], name: &str) -> bool {
    fn parent(name: &str) -> Option<&str> {
        name.split_once('.').map(|(_, parent)| parent)
    }
    // `*.example.com` also stands for an excluded `a.example.com`.
    let wildcard = parent(name).filter(|_| name.starts_with('*'));
    let stands_for = |rule: &String| {
        wildcard.zip(parent(rule)).is_some_and(|(own, other)| own.eq_ignore_ascii_case(other))
    };
    is_domain(name)
        && allows(permitted, excluded, |rule| covers_domain(rule, name))
        && !excluded.iter().any(stands_for)
}

/// A rule covers itself and its subdomains. With a leading dot, it covers only the subdomains.
fn covers_domain(rule: &str, name: &str) -> bool {
    let split = name.len().checked_sub(rule.len()).and_then(|at| name.split_at_checked(at));
    split.is_some_and(|(head, tail)| {
        let is_whole = rule.starts_with('.') || head.is_empty() || head.ends_with('.');
        rule.is_empty() || (is_whole && tail.eq_ignore_ascii_case(rule))
    })
}

fn covers_email(rule: &str, (user, domain): (&str, &str)) -> bool {
    match mailbox(rule) {
        Some(exact) => exact.0 == user && exact.1.eq_ignore_ascii_case(domain),
        None => covers_domain(rule, domain),
    }
}

/// Splits an email address into user and domain; `None` if it is malformed.
fn mailbox(email: &str) -> Option<(&str, &str)> {
    let (user, domain) = email.rsplit_once('@')?;
    let quoted = user.strip_prefix('"').and_then(|user| user.strip_suffix('"'));
    let is_valid = match quoted {
        Some(quoted) => !quoted.contains(['"', '\\', '\0', '\t', '\n', '\r']),
        None => {
            !user.is_empty() && is_domain(user) && !user.contains(|c| "\"(),:;<>@[\\]".contains(c))
        }
    };
    (is_valid && is_domain(domain)).then(|| (quoted.unwrap_or(user), domain))
}

fn is_domain(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(|b| b.is_ascii_graphic());
    name.is_empty() || name.split('.').all(is_label)
}

fn is_network(bytes: &[u8]) -> bool {
    let mut rest = bytes[bytes.len() / 2..].iter().skip_while(|byte| **byte == 0xff);
    matches!(bytes.len(), 8 | 32)
        && rest.next().is_none_or(|byte| byte.leading_ones() == byte.count_ones())
        && rest.all(|byte| *byte == 0)
}

fn contains(network: &[u8], address: IpAddr) -> bool {
    let address: Vec<u8> = match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    let (base, mask) = network.split_at(network.len() / 2);
    base.len() == address.len()
        && address.iter().zip(base).zip(mask).all(|((own, base), mask)| (own ^ base) & mask == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_uri_without_a_host_must_still_be_valid() {
        for valid in ["urn:a:b", "etcd:2379", "/a:b", "file:/a%20b"] {
            assert_eq!(uri_host(valid).as_deref(), Some(""), "{valid}");
        }
        for invalid in ["10.0.0.1:2379", "etcd_1:2379", "/a%zz"] {
            assert_eq!(uri_host(invalid), None, "{invalid}");
        }
    }
}
