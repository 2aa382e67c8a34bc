//! Tests a controller through kube-apiserver, as `envtest` runs them.
//!
//! kube-apiserver is then the client of the cluster. Only faults that it survives and passes on are of use, and only
//! the controller's own tests can tell whether they did harm.

use std::collections::BTreeMap;

use client_faults::{CallRecord, Condition, Journal, Monitor};
use scenario_language::Span;
use sim_random::dice::Dice;
use sim_random::{Stream, Streams};

use crate::script::Kind;

const ROOT: &str = "/registry/";
/// kube-apiserver and `envtest` write these resources for themselves.
const INFRASTRUCTURE: [&str; 13] = [
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "clusterrolebindings",
    "clusterroles",
    "events",
    "flowschemas",
    "ipaddresses",
    "masterleases",
    "namespaces",
    "peerserverleases",
    "priorityclasses",
    "prioritylevelconfigurations",
    "ranges",
];
const LOSE_REPLY: &str = "lose-reply";
/// The faults of watches, each with the word before its duration.
const OF_WATCHES: [(&str, &str); 2] =
    [("stall-watches", "for"), ("compact-past-watches", "lagging")];

pub(crate) fn is_client(monitor: &Monitor) -> bool {
    monitor.check(&Condition::Exists(format!("{ROOT}namespaces/kube-system"))).is_ok()
}

/// An object or a collection that a call names.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Object<'a> {
    pub(crate) resource: &'a str,
    /// With the namespace, if the object has one.
    pub(crate) name: &'a str,
    pub(crate) is_write: bool,
}

impl<'a> Object<'a> {
    /// `None` if the call concerns only kube-apiserver itself.
    pub(crate) fn of(request: &'a str) -> Option<Self> {
        let (verb, key) = request.split_once(' ')?;
        let path = key.strip_prefix(ROOT)?;
        let first = path.split('/').next()?;
        // Custom resources begin with their group.
        let parts = if first.contains('.') || first == "services" { 2 } else { 1 };
        let (end, _) = path.match_indices('/').nth(parts - 1)?;
        let (resource, name) = (&path[..end], &path[end + 1..]);
        let is_own = INFRASTRUCTURE.contains(&first)
            || name.starts_with("kube-")
            || matches!(name, "kubernetes" | "default/kubernetes");
        (!is_own).then_some(Self { resource, name, is_write: verb == "txn" })
    }

    /// Tests often draw the names of objects and namespaces, so only the rest of the key recurs.
    fn prefix(&self) -> String {
        let namespace = if self.name.starts_with("default/") { "default/" } else { "" };
        format!("{ROOT}{}/{namespace}", self.resource)
    }
}

/// For each prefix, how often a run without faults has written below it.
#[derive(Debug, Default, Clone)]
pub(crate) struct Writes(BTreeMap<String, u64>);

impl Writes {
    /// Adds the writes of one cluster. Steps count the calls of each cluster on their own.
    pub(crate) fn add(&mut self, journal: &Journal) {
        let mut counts = BTreeMap::<String, u64>::new();
        let objects = journal.calls().filter_map(|call: &CallRecord| Object::of(&call.request));
        objects
            .filter(|it| it.is_write)
            .for_each(|it| *counts.entry(it.prefix()).or_default() += 1);
        for (prefix, count) in counts {
            let known = self.0.entry(prefix).or_default();
            *known = count.max(*known);
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.values().sum()
    }

    /// Consecutive seeds lose the replies of consecutive writes, so few seeds reach every write.
    pub(crate) fn draw(&self, kinds: &[Kind], seed: u64) -> Vec<String> {
        let is_wanted = |name: &str| kinds.iter().any(|kind| kind.name() == name);
        let mut dice = Dice::new(Streams::new(seed).source(Stream::Fault, "kubernetes"));
        let mut steps = Vec::new();
        let mut add = |write: u64, fault: String| {
            steps.extend(self.trigger(write).map(|trigger| format!("{trigger} {fault}")));
        };
        if is_wanted(LOSE_REPLY) {
            add(seed, LOSE_REPLY.to_owned());
        }
        for (name, word) in OF_WATCHES.into_iter().filter(|(name, _)| is_wanted(name)) {
            let lasting = Span(dice.millis(1_000..=3_000));
            if dice.percent(70) {
                add(dice.between(0..=u32::MAX.into()), format!("{name} {word} {lasting}"));
            }
        }
        steps
    }

    fn trigger(&self, write: u64) -> Option<String> {
        let mut rest = write.checked_rem(self.count())?;
        self.0.iter().find_map(|(prefix, count)| match rest.checked_sub(*count) {
            Some(later) => {
                rest = later;
                None
            }
            None => Some(format!("on {} write below {prefix}", client_faults::ordinal(rest + 1))),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_gives_the_resource_and_the_name() {
        let read = |request| Object::of(request).map(|it| (it.resource, it.name, it.prefix()));
        for (request, resource, name, prefix) in [
            ("txn /registry/pods/default/a", "pods", "default/a", "pods/default/"),
            ("get /registry/services/specs/x/b", "services/specs", "x/b", "services/specs/"),
            ("watch /registry/a.io/things/*", "a.io/things", "*", "a.io/things/"),
        ] {
            assert_eq!(read(request), Some((resource, name, format!("{ROOT}{prefix}"))));
        }
        for own in ["grant", "get /registry/health", "txn /registry/leases/kube-system/a"] {
            assert_eq!(read(own), None);
        }
    }

    #[test]
    fn consecutive_seeds_lose_the_reply_of_every_write() {
        let writes = Writes([("/a/".to_owned(), 2), ("/b/".to_owned(), 1)].into());
        let kinds = Vec::from_iter(Kind::all());
        let lost = [3, 4, 5].map(|seed| writes.draw(&kinds, seed).remove(0));
        let due = ["1st write below /a/", "2nd write below /a/", "1st write below /b/"];
        assert_eq!(lost, due.map(|write| format!("on {write} lose-reply")));
    }
}
