//! Counts the members' disk calls, and the faults injected into them, by kind of call and kind of file.
//!
//! Campaigns report the counts as coverage. If a kind of call never has a fault, the store's reaction to such a fault
//! is untested.

use std::collections::BTreeMap;

use sim::disk::{Call, Site, Strike};

use crate::disk_calls::places;
use crate::run::cluster::members::Members;
use crate::run::rare_states::Reached;

/// The number of disk calls by kind of call and kind of file, such as `wal-*-*.log`.
pub type Calls = BTreeMap<(Call, String), u64>;

/// Descriptions of all possible faults in disk calls.
pub fn sites() -> Vec<String> {
    let all = places().flat_map(|(call, files)| {
        let strikes = Strike::ALL.into_iter().filter(move |it| can_strike(*it, call));
        strikes.map(move |strike| Site { strike, call, files: files.to_owned() }.to_string())
    });
    all.collect()
}

/// Whether this fault can happen in this call. The database only ever shortens a file with a resize.
fn can_strike(strike: Strike, call: Call) -> bool {
    let has_room = strike == Strike::NoSpace && call == Call::Resize;
    strike.applies_to(call) && !has_room
}

/// How often each fault was injected into the disk calls of the members.
pub(crate) fn injected_faults(members: &Members) -> Reached {
    let mut reached = Reached::new();
    for host in machines_once(members).values() {
        for (site, times) in host.disk().strikes() {
            *reached.entry(site.to_string()).or_default() += times;
        }
    }
    reached
}

pub(crate) fn calls(members: &Members) -> Calls {
    let mut calls = Calls::new();
    for host in machines_once(members).values() {
        for (call, times) in host.disk().calls() {
            *calls.entry(call).or_default() += times;
        }
    }
    calls
}

/// The members' machines by name, each once. Several members may have used the same machine.
fn machines_once(members: &Members) -> BTreeMap<String, sim::Host> {
    let hosts = (1..=members.cluster.size()).map(|member| members.host(member));
    hosts.map(|host| (host.name().to_owned(), host)).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::run::{Options, simulate};
    use crate::script;

    /// If the store makes a new kind of disk call, this test fails until [`places`] lists it. Otherwise, no fault would
    /// ever be injected into the new call.
    #[test]
    fn members_make_exactly_the_listed_disk_calls() {
        let text = "# A test.\nmembers 3\nsnapshot-count 20\nclients 4\npace 5ms\nduration 12s\n\
                    at 1s burst 400\nat 2s cut 3 from 1\nat 2s cut 3 from 2\nat 3s burst 400\nat 4s defragment 1\n\
                    at 5s heal\nat 6s power-loss all\nat 6500ms restart all\nat 8s power-loss-in leader create\n\
                    at 9s restart all\nat 9500ms fail-disk 1 sync files state.redb.new\nat 9600ms defragment 1\n\
                    at 10s fail-disk 2 sync files state-\nat 11s restart all\n";
        let plan = script::parse("calls", text).unwrap_or_else(|error| panic!("{error}"));
        let named: BTreeSet<(Call, String)> =
            places().map(|(call, files)| (call, files.to_owned())).collect();
        // Only some power losses leave a temporary file to remove.
        let mut made = BTreeSet::new();
        for seed in 0..20 {
            if seed < 3 || !made.is_superset(&named) {
                made.extend(simulate(&plan, seed, &Options::default()).calls.into_keys());
            }
        }
        assert_eq!(made, named);
    }

    #[test]
    fn there_are_at_least_sixty_fault_sites_with_unique_names() {
        let all = sites();
        assert!(all.len() >= 60, "{}: {all:?}", all.len());
        assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), all.len());
    }
}
