//! Tests the checker for clients that observe elections (contract G92).

use jepsen_like::history::{Blob, Event, History, LeaderLine, LeaseId, WatchId, lock_key};

use crate::checkers::lock::Tale;
use crate::checkers::support::builder::{delete_from, put, txn};

impl Tale {
    /// Adds a campaign, and returns the revision of its key.
    fn enters(&mut self, lease: LeaseId, is_elected: bool) -> i64 {
        let op = self.wants(lease);
        if is_elected {
            self.owns(op, lease);
        }
        self.revision
    }

    fn told(&mut self, stream: WatchId, lease: LeaseId, revision: i64, value: &str) {
        self.time += 100;
        self.history.push(Event::Leader(LeaderLine {
            time: self.time,
            stream,
            member: 1,
            election: self.name.clone(),
            key: lock_key(&self.name, lease),
            create_revision: revision,
            mod_revision: revision,
            value: Blob::from(value),
        }));
    }
}

/// Two candidates lead one after the other, and a third gives up before it is elected.
fn example() -> (Tale, [i64; 3]) {
    let mut tale = Tale::new("e");
    let first = tale.enters(0x1, true);
    let second = tale.enters(0x2, false);
    let third = tale.enters(0x3, false);
    tale.gives_back(0x3);
    tale.gives_back(0x1);
    (tale, [first, second, third])
}

#[test]
fn leaders_in_order_are_fine_on_every_stream() {
    let (mut tale, [first, second, _]) = example();
    tale.told(1, 0x1, first, "");
    tale.told(2, 0x2, second, "");
    tale.told(1, 0x2, second, "");
    assert_eq!(tale.guarantees(), Vec::<&str>::new());
}

#[test]
fn an_earlier_or_repeated_leader_is_reported() {
    for lease in [0x1, 0x2] {
        let (mut tale, [first, second, _]) = example();
        tale.told(1, 0x2, second, "");
        tale.told(1, lease, if lease == 0x1 { first } else { second }, "");
        assert_eq!(tale.guarantees(), ["ORDER"]);
    }
}

#[test]
fn the_keys_of_one_transaction_lead_in_key_order() {
    for (order, is_reported) in [([0x1, 0x2], false), ([0x2, 0x1], true)] {
        let mut tale = Tale::new("e");
        tale.call(txn([put("e/1", ""), put("e/2", "")]));
        let created = tale.revision;
        tale.gives_back(0x1);
        order.into_iter().for_each(|lease| tale.told(1, lease, created, ""));
        assert_eq!(tale.guarantees(), if is_reported { &["ORDER"][..] } else { &[] });
    }
}

#[test]
fn only_a_leader_proclaims_a_value_that_its_transaction_deletes() {
    for (leads, expected) in [(true, &[][..]), (false, &["NEVER_LED"])] {
        let mut tale = Tale::new("e");
        let created = if leads { tale.enters(0x1, true) } else { tale.revision + 1 };
        tale.call(txn([put("e/1", ""), delete_from("e/1")]));
        tale.told(1, 0x1, tale.revision, "");
        let Some(Event::Leader(line)) = tale.history.events.last_mut() else { unreachable!() };
        line.create_revision = created;
        // A later response shows that the transaction has run.
        tale.enters(0x2, true);
        assert_eq!(tale.guarantees(), expected);
    }
}

/// For each guarantee, a history that violates it.
pub(crate) fn falsified() -> Vec<(&'static str, History)> {
    let told = |guarantee, tell: &dyn Fn(&mut Tale, [i64; 3])| {
        let (mut tale, revisions) = example();
        tell(&mut tale, revisions);
        (guarantee, tale.history)
    };
    vec![
        told("ORDER", &|tale, [first, second, _]| {
            tale.told(1, 0x2, second, "");
            tale.told(1, 0x1, first, "");
        }),
        told("UNREAL", &|tale, [first, ..]| tale.told(1, 0x1, first, "mine")),
        told("NEVER_LED", &|tale, [.., third]| tale.told(1, 0x3, third, "")),
    ]
}
