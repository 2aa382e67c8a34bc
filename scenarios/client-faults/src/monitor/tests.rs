//! Histories of calls. The clock of the run stands still, so every call is within the checks' windows.

use detcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};

use super::*;

const ENDS: Ends = Ends { client: 0, member: 1 };
const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq)]
enum Fate {
    Confirmed,
    LostReply,
    Failed,
}
use Fate::{Confirmed, Failed, LostReply};

impl Monitor {
    fn play(&mut self, process: u32, call: Call, fate: Fate) -> &mut Self {
        let sender = self.sender(process);
        self.play_as(sender, call, fate)
    }

    fn play_as(&mut self, sender: Sender, call: Call, fate: Fate) -> &mut Self {
        let mut exchange = self.began(ENDS, sender, call.clone());
        if fate != Failed {
            let puts = call.puts().map(|it| (it.key.clone(), Some((it.value.clone(), it.lease))));
            self.change(puts.chain(call.deletes().map(|it| (it.key, None))));
            let executed = call.operations().into_iter().cloned().collect();
            exchange.reply =
                Some(Reply { revision: self.revision(), executed, ..Reply::default() });
            self.executed(&exchange);
        }
        exchange.result =
            Some(if fate == Confirmed { Ok(()) } else { Err(Status::unavailable("")) });
        self.ended(&exchange);
        self
    }

    fn change(&mut self, changes: impl Iterator<Item = (Bytes, Option<(Bytes, i64)>)>) {
        let revision = self.revision() + 1;
        let kv = |(key, new): (Bytes, Option<_>)| {
            let version = new.is_some().into();
            let (value, lease) = new.unwrap_or_default();
            KeyValue {
                key,
                value,
                lease,
                version,
                create_revision: revision,
                mod_revision: revision,
            }
        };
        self.applied(revision, changes.map(kv));
    }

    fn expire(&mut self, key: &'static str) -> &mut Self {
        self.change([(key.into(), None)].into_iter());
        self
    }

    #[track_caller]
    fn reports(&self, wanted: Option<&str>) {
        assert_finds(&self.violations(), wanted);
    }
}

/// Without a wanted text, there must be no finding.
#[track_caller]
pub(super) fn assert_finds(findings: &[Finding], wanted: Option<&str>) {
    let is_found = |text| findings.iter().any(|it| it.message.contains(text));
    assert!(wanted.map_or(findings.is_empty(), is_found), "{findings:?}");
}

fn get(key: &'static str) -> Call {
    Call::Single(Operation::RequestRange(RangeRequest::key(key)))
}

fn put(key: &'static str, value: &'static str) -> Call {
    Call::Single(Operation::RequestPut(PutRequest::new(key, value)))
}

fn txn(compared: &'static str, puts: &[(&'static str, &'static str)]) -> Call {
    let success = puts.iter().map(|(key, value)| RequestOp::from(PutRequest::new(*key, *value)));
    let compare = vec![Compare::modified_at(compared, 1)];
    Call::Txn(TxnRequest { compare, success: success.collect(), failure: Vec::new() })
}

fn lock(key: &'static str, lease: i64) -> Call {
    let success = vec![PutRequest { lease, ..PutRequest::new(key, "") }.into()];
    Call::Txn(TxnRequest { compare: vec![Compare::created_at(key, 0)], success, failure: vec![] })
}

#[test]
fn a_retry_repeats_all_values_of_its_call() {
    let (last, text) = ("/invoices/last", "issued by k3xq7hw2ab");
    let after_first = |second: &[_]| {
        let first = [(last, "1"), ("/invoices/issued/00000001", text)];
        let mut monitor = Monitor::default();
        monitor.play(1, txn("/invoices/lock/a", &first), LostReply);
        monitor.play(1, get(last), Confirmed).play(1, txn("/invoices/lock/b", second), Confirmed);
        monitor
    };
    after_first(&[(last, "2"), ("/invoices/issued/00000002", text)]).reports(None);
    after_first(&[("/invoices/issued/00000002", text), (last, "1")]).reports(Some("second copy"));
}

#[test]
fn only_the_sender_or_a_newer_process_retries() {
    let copy = [put("/queue/1", "order 7"), put("/queue/2", "order 7")];
    let increment = [txn("/n", &[("/n", "1")]), txn("/n", &[("/n", "2")])];
    for ([first, second], harm) in [(copy, "second copy"), (increment, "same change again")] {
        for (process, first_call, is_retry) in [(1, 0, true), (2, 0, false), (2, 1, true)] {
            let mut monitor = Monitor::default();
            monitor.play(1, first.clone(), LostReply);
            let sender = monitor.senders.called(process, SECOND * first_call);
            monitor.play_as(sender, second.clone(), Confirmed).reports(is_retry.then_some(harm));
        }
    }
}

#[test]
fn another_process_does_not_hide_a_repeated_update() {
    Monitor::default()
        .play(1, txn("/n", &[("/n", "5")]), LostReply)
        .play(2, txn("/n", &[("/n", "8")]), Confirmed)
        .play(1, txn("/n", &[("/n", "13")]), Confirmed)
        .reports(Some("same change again at revision 3"));
}

/// Process 1 has lost a lock, for which process 2 has waited.
fn lost_lock() -> Monitor {
    let mut monitor = Monitor::default();
    monitor.play(1, lock("/lock/a", 10), Confirmed).play(2, lock("/lock/b", 11), Confirmed);
    monitor.expire("/lock/a");
    monitor
}

#[test]
fn only_the_process_that_lost_a_lock_needs_a_fence() {
    for (writer, wanted) in [(1, Some("lost the lock /lock/a")), (2, None), (3, None)] {
        lost_lock().play(writer, put("/data/k", "v"), Confirmed).reports(wanted);
    }
}

#[test]
fn a_new_lease_excuses_only_its_own_process() {
    for (granter, wanted) in [(1, None), (2, Some("lost the lock /lock/a"))] {
        let mut monitor = lost_lock();
        monitor.play(granter, Call::Grant, Confirmed);
        monitor.play(1, put("/data/k", "v"), Confirmed).reports(wanted);
    }
}

#[test]
fn a_directory_that_any_process_writes_without_a_lock_needs_no_fence() {
    for (other, wanted) in [(2, Some("lost the lock /lock/a")), (3, None)] {
        let mut monitor = lost_lock();
        monitor.play(other, put("/data/j", "v"), Confirmed);
        monitor.play(1, put("/data/k", "v"), Confirmed).reports(wanted);
    }
}

#[test]
fn a_waiter_that_has_lost_its_place_is_neither_accused_nor_an_excuse() {
    let mut monitor = Monitor::default();
    monitor.play(1, lock("/lock/a", 10), Confirmed).play(2, lock("/lock/b", 11), Confirmed);
    monitor.expire("/lock/b").expire("/lock/a");
    monitor.play(2, put("/data/j", "v"), Confirmed).reports(None);
    monitor.play(1, put("/data/k", "v"), Confirmed).reports(Some("lost the lock /lock/a"));
}

/// A client that has written the constant `/id`.
fn with_constant() -> Monitor {
    let mut monitor = Monitor::default();
    monitor.record_conduct();
    monitor.play(1, put("/id", "old"), Confirmed);
    monitor
}

#[test]
fn a_write_is_blind_if_it_replaces_a_value_whose_latest_read_failed() {
    let mut habits = Habits::default();
    habits.learn(with_constant().conduct().unwrap().clone());
    let delete = Call::Single(Operation::RequestDeleteRange(DeleteRangeRequest::key("/id")));
    let (failed_read, new) = ((get("/id"), Failed), (put("/id", "new"), Confirmed));
    for (history, is_blind) in [
        (vec![failed_read.clone(), new.clone()], true),
        (vec![failed_read.clone(), (delete, LostReply)], true),
        (vec![new.clone()], false),
        (vec![(get("/other"), Failed), new.clone()], false),
        (vec![failed_read.clone(), (get("/id"), Confirmed), new], false),
        (vec![failed_read.clone(), (put("/id", "old"), Confirmed)], false),
        (vec![failed_read.clone(), (put("/id", "new"), Failed)], false),
        (vec![failed_read, (txn("/id", &[("/id", "new")]), Confirmed)], false),
    ] {
        let mut monitor = with_constant();
        for (call, fate) in &history {
            monitor.play(1, call.clone(), *fate);
        }
        let findings = habits.broken_by(monitor.conduct().unwrap(), SECOND, SECOND);
        let calls = Vec::from_iter(history.iter().map(|(call, _)| call.to_string()));
        assert_eq!(
            findings.iter().any(|it| it.checker == Habits::LOST_VALUE),
            is_blind,
            "{calls:?}"
        );
    }
}

#[test]
fn a_late_write_is_no_reaction_to_a_failed_read() {
    let mut monitor = with_constant();
    let conduct = monitor.play(1, get("/id"), Failed).conduct().unwrap();
    assert!(conduct.blind_write(&put("/id", "new"), SECOND / 4).is_some());
    assert!(conduct.blind_write(&put("/id", "new"), SECOND).is_none());
}
