//! The ranges of IP addresses in name constraints.

use std::net::IpAddr;

use super::der::{Invalid, ensure};
use super::names::address;

/// `base` may have bits outside of `mask`. The order is Go's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Network {
    base: IpAddr,
    mask: u128,
}

/// An IPv4 address takes the highest bits.
fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}

impl Network {
    /// Reads an address and then a mask.
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, Invalid> {
        let (base, mask) = bytes.split_at(bytes.len() / 2);
        ensure(base.len() == mask.len())?;
        let (base, mask) = (address(base)?, bits(address(mask)?));
        ensure(mask.leading_ones() == mask.count_ones()).map(|()| Self { base, mask })
    }

    pub(super) fn contains(self, address: IpAddr) -> bool {
        self.base.is_ipv4() == address.is_ipv4()
            && (bits(self.base) ^ bits(address)) & self.mask == 0
    }

    /// For Go, an IPv4 address in the form `::ffff:10.0.0.1` lies only in a network of that form.
    fn permits(self, address: IpAddr) -> bool {
        self.contains(address)
            && self.base.to_canonical().is_ipv4() == address.to_canonical().is_ipv4()
    }

    fn last(self) -> IpAddr {
        let last = bits(self.base) | !self.mask;
        match self.base {
            IpAddr::V4(_) => IpAddr::from(((last >> 96) as u32).to_be_bytes()),
            IpAddr::V6(_) => IpAddr::from(last.to_be_bytes()),
        }
    }
}

/// Go sorts the networks, drops the nested ones, and tries only the nearest one. That misses some addresses of a
/// network whose base has bits outside of its mask. detcd permits no more than Go, but misses no excluded address.
#[derive(Debug)]
pub(super) struct PermittedNetworks(Vec<Network>);

impl PermittedNetworks {
    pub(super) fn new(networks: &[Network]) -> Self {
        let mut sorted = networks.to_vec();
        sorted.sort_unstable();
        sorted.dedup_by(|next, kept| kept.permits(next.base) && kept.permits(next.last()));
        Self(sorted)
    }

    pub(super) fn allow(&self, address: IpAddr) -> bool {
        let mut family = self.0.iter().filter(|one| one.base.is_ipv4() == address.is_ipv4());
        let nearest = family.clone().rfind(|one| one.base <= address).or_else(|| family.next());
        self.0.is_empty() || nearest.is_some_and(|network| network.permits(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_permits_what_go_finds_and_excludes_all_that_it_contains() {
        let network = |bytes: &[u8]| Network::parse(bytes).unwrap();
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let [lower, unmasked] =
            [[9, 0, 0, 0], [10, 0, 0, 5]].map(|base| network(&[base, [255, 0, 0, 0]].concat()));
        assert!(PermittedNetworks::new(&[unmasked]).allow(ip("10.0.0.1")));
        let both = PermittedNetworks::new(&[unmasked, lower]);
        let allowed = ["9.1.1.1", "10.0.0.1", "10.0.0.6", "11.0.0.0", "::1"].map(ip);
        assert_eq!(allowed.map(|one| both.allow(one)), [true, false, true, false, false]);
        let (all, mapped) = (network(&[0; 32]), ip("::ffff:10.0.0.1"));
        assert!(all.contains(mapped) && !PermittedNetworks::new(&[all]).allow(mapped));
        assert_eq!(Network::parse(&[10, 0, 0, 0, 255, 0, 255, 0]), Err(Invalid));
    }
}
