//! Tests a controller through kube-apiserver, as `envtest` runs them.
//!
//! kube-apiserver is then the client of the cluster. Only faults that it survives and passes on are of use, and only
//! the controller's own tests can tell whether they did harm.

use std::collections::BTreeSet;

use client_faults::{Condition, Journal, Monitor};
use scenario_language::Span;
use sim_random::dice::Dice;
use sim_random::{Stream, Streams};

use crate::Invalid;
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

/// The writes of the tests in a run without faults. Each has a prefix, and its number among all writes below that.
#[derive(Debug, Default, Clone)]
pub(crate) struct Writes(BTreeSet<(String, u64)>);

impl Writes {
    /// Adds the writes of one cluster. Steps count the calls of each cluster on their own.
    pub(crate) fn add(&mut self, journal: &Journal) {
        let requests = || journal.calls().map(|call| call.request.as_str());
        let of_tests = |request| Object::of(request).filter(|it| it.is_write).map(|it| it.prefix());
        for prefix in BTreeSet::from_iter(requests().filter_map(of_tests)) {
            let start = format!("txn {prefix}");
            let below = (1..).zip(requests().filter(|request| request.starts_with(&start)));
            let own = below.filter(|(_, request)| of_tests(request).as_ref() == Some(&prefix));
            self.0.extend(own.map(|(number, _)| (prefix.clone(), number)));
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.len() as u64
    }

    /// Consecutive seeds lose the replies of consecutive writes, so few seeds reach every write.
    pub(crate) fn draw(&self, kinds: &[Kind], seed: u64) -> Result<Vec<String>, Invalid> {
        let is_wanted = |name: &str| kinds.iter().any(|kind| kind.name() == name);
        if self.0.is_empty() {
            let advice = "so choose the faults with --script";
            return Err(Invalid(format!(
                "the tests write only resources that kube-apiserver needs itself, {advice}"
            )));
        } else if !is_wanted(LOSE_REPLY) && !OF_WATCHES.iter().any(|(name, _)| is_wanted(name)) {
            let names = "lose-reply, stall-watches or compact-past-watches";
            return Err(Invalid(format!("for kube-apiserver, --faults must include {names}")));
        }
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
            if dice.percent(70) || !is_wanted(LOSE_REPLY) {
                add(dice.between(0..=u32::MAX.into()), format!("{name} {word} {lasting}"));
            }
        }
        Ok(steps)
    }

    fn trigger(&self, write: u64) -> Option<String> {
        let (prefix, number) = self.0.iter().nth(write.checked_rem(self.count())? as usize)?;
        Some(format!("on {} write below {prefix}", client_faults::ordinal(*number)))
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
        let writes = Writes(
            [("/a/", 1), ("/a/", 2), ("/b/", 1)].map(|(key, at)| (key.to_owned(), at)).into(),
        );
        let kinds = Vec::from_iter(Kind::all());
        let lost = [3, 4, 5].map(|seed| writes.draw(&kinds, seed).unwrap().remove(0));
        let due = ["1st write below /a/", "2nd write below /a/", "1st write below /b/"];
        assert_eq!(lost, due.map(|write| format!("on {write} lose-reply")));
        assert!(writes.draw(&[], 0).is_err() && Writes::default().draw(&kinds, 0).is_err());
    }
}
