//! Tests the lease checker on histories of correct and faulty stores (contracts G22, G54 to G61; seeded bugs L01, L03,
//! L04, L05, L07). The checker uses the times of the history's events, not the members' clocks.

use detcd_api::Error;
use jepsen_like::checker::{Clocks, Options, Verdict, check};
use jepsen_like::history::{
    AlarmKind, Applied, Blob, Event, History, InfoKind, LeaseChange, LeaseId, LeaseLine,
    LeaseRequest, LeaseResponse, LockRequest, MaintenanceLine, MaintenanceRecord, Micros, OpId,
    PutRequest, Refusal, RefusalKind, Request, Response, WatchLine, WatchRecord,
};
use jepsen_like::observation::{Fact, LogId, Observation, Role};

use crate::checkers::support::builder::{created, delete, delete_event, done, header, txn};

const SECOND: Micros = 1_000_000;

/// A history in which members report the entries that they apply.
#[derive(Default)]
struct Tale {
    history: History,
    op: OpId,
    index: u64,
}

impl Tale {
    /// A history in which lease 7 is granted for five seconds at time 0.
    fn granted() -> Self {
        let mut tale = Self::default();
        tale.grant(0, 7, 5, 1);
        tale
    }

    /// Like [`Self::granted`], with a leader and with faults that end after ten seconds.
    fn healed() -> Self {
        let mut tale = Self::granted().led();
        tale.history.push(Event::Healed { time: 10 * SECOND });
        tale
    }

    fn call(&mut self, time: Micros, request: Request) -> OpId {
        self.op += 1;
        self.history.push(Event::Invoke { time, op: self.op, client: self.op, member: 1, request });
        self.op
    }

    fn done(&mut self, call: Micros, request: Request, response: Response) {
        let op = self.call(call, request);
        self.history.push(Event::Ok { time: call + 10, op, response });
    }

    fn timed_out(&mut self, call: Micros, end: Micros, request: Request) {
        let op = self.call(call, request);
        self.history.push(Event::Info { time: end, op, error: InfoKind::Timeout.into() });
    }

    /// Adds a put that does not find lease 7.
    fn refused(&mut self, time: Micros, key: &str) {
        let put = PutRequest { key: key.into(), lease: 7, ..PutRequest::default() };
        let (op, request, error) = (90, Request::Put(put), RefusalKind::LeaseNotFound.into());
        self.history.push(Event::Invoke { time, op, client: 90, member: 1, request });
        self.history.push(Event::Fail { time: time + 10, op, error });
    }

    fn asked(&mut self, call: Micros, request: LeaseRequest, response: LeaseResponse) {
        self.done(call, Request::Lease(request), Response::Lease(response));
    }

    fn applied(&mut self, time: Micros, revision: i64, op: Option<OpId>) {
        self.index += 1;
        let applied =
            Applied { time, member: 1, index: self.index, term: 1, revision, digest: 0, op };
        self.history.push(Event::Applied(applied));
    }

    fn line(&mut self, time: Micros, revision: i64, lease: LeaseId, change: LeaseChange) {
        self.applied(time, revision, None);
        let index = self.index;
        self.history.push(Event::Lease(LeaseLine { time, index, revision, lease, change }));
    }

    fn grant(&mut self, call: Micros, id: LeaseId, ttl: i64, revision: i64) {
        self.line(call + 5, revision, id, LeaseChange::Granted);
        let response = LeaseResponse::Grant { header: header(revision), id, ttl };
        self.asked(call, LeaseRequest::Grant { id, ttl }, response);
    }

    fn renew(&mut self, call: Micros, id: LeaseId, ttl: i64) {
        let response = LeaseResponse::KeepAlive { header: header(1), id, ttl };
        self.asked(call, LeaseRequest::KeepAlive { id }, response);
    }

    fn put(&mut self, call: Micros, key: &str, lease: LeaseId, revision: i64) {
        self.applied(call + 5, revision, Some(self.op + 1));
        let value = Blob::from((self.op + 1).to_string().as_str());
        let put = PutRequest { key: key.into(), value, lease, ..PutRequest::default() };
        self.done(call, Request::Put(put), done(revision));
    }

    fn time_to_live(&mut self, call: Micros, id: LeaseId, ttl: i64, keys: Option<&[&str]>) {
        let response = LeaseResponse::TimeToLive {
            header: header(1),
            id,
            ttl,
            granted_ttl: if ttl < 0 { 0 } else { 5 },
            keys: keys.unwrap_or(&[]).iter().map(|key| Blob::from(*key)).collect(),
        };
        self.asked(call, LeaseRequest::TimeToLive { id, keys: keys.is_some() }, response);
    }

    /// Adds a watch that receives the deletion of `keys` at `revision`.
    fn seen_deleted(&mut self, time: Micros, keys: &[&str], revision: i64) {
        let created = created("\0", "\0", revision, false, Vec::new(), revision);
        let events = keys.iter().map(|key| delete_event(key, revision)).collect();
        for record in [created, WatchRecord::Events { revision, fragment: false, events }] {
            let line = WatchLine { time, watch: 1, client: 99, member: 1, record };
            self.history.push(Event::Watch(line));
        }
    }

    /// Removes the members' internal events (applied entries and lease changes), so that only what clients observe
    /// remains.
    fn without_taps(mut self) -> Self {
        let is_tap = |event: &Event| matches!(event, Event::Applied(_) | Event::Lease(_));
        self.history.events.retain(|event| !is_tap(event));
        self
    }

    /// Makes member 1 the leader from time 0.
    fn led(mut self) -> Self {
        let fact = Fact::Role { role: Role::Leader, term: 1 };
        self.history.events.insert(0, Event::Observed(Observation { time: 0, member: 1, fact }));
        self
    }

    /// The events sorted by time.
    fn sorted(&self) -> History {
        let mut history = self.history.clone();
        history.events.sort_by_key(Event::time);
        history
    }

    fn guarantee(&self, fast_ppm: u64) -> Option<(&'static str, &'static str)> {
        let history = self.sorted();
        let clocks = Clocks { fast_ppm, extension: 2 * SECOND };
        let report = check(&history, &Options { clocks, ..Options::default() });
        report.violations().map(|violation| (violation.checker, violation.guarantee)).next()
    }

    fn verdict(&self) -> Option<(&'static str, &'static str)> {
        self.guarantee(0)
    }
}

fn lease(guarantee: &'static str) -> Option<(&'static str, &'static str)> {
    Some(("lease", guarantee))
}

#[test]
fn lease_that_lives_as_promised_and_takes_its_keys_with_it_passes() {
    let mut tale = Tale::granted().led();
    tale.put(SECOND, "a", 7, 2);
    tale.put(SECOND + 100, "b", 7, 3);
    tale.put(SECOND + 200, "b", 0, 4);
    tale.time_to_live(2 * SECOND, 7, 3, Some(&["a"]));
    tale.time_to_live(3 * SECOND, 7, 2, None);
    tale.renew(4 * SECOND, 7, 5);
    tale.time_to_live(4 * SECOND + 100, 7, 4, None);
    tale.line(9 * SECOND + 1, 5, 7, LeaseChange::Expired);
    tale.renew(10 * SECOND, 7, 0);
    tale.time_to_live(10 * SECOND + 100, 7, -1, None);
    assert_eq!(tale.verdict(), None);
}

#[test]
fn lease_that_was_kept_alive_may_not_expire_before_its_time_by_the_fastest_clock() {
    for (expiry, fast_ppm, expected) in [
        (8 * SECOND, 0, lease("EARLY")),
        (8 * SECOND, 200_000, lease("EARLY")),
        (8 * SECOND, 250_000, None),
        (9 * SECOND + 1, 0, None),
    ] {
        let mut tale = Tale::granted();
        tale.renew(4 * SECOND, 7, 5);
        tale.line(expiry, 1, 7, LeaseChange::Expired);
        assert_eq!(tale.guarantee(fast_ppm), expected, "{expiry} {fast_ppm}");
    }
}

#[test]
fn a_revoked_lease_may_end_before_its_ttl() {
    let mut tale = Tale::granted();
    tale.put(SECOND, "a", 7, 2);
    tale.line(2 * SECOND + 5, 3, 7, LeaseChange::Revoked);
    let response = LeaseResponse::Revoke { header: header(3) };
    tale.asked(2 * SECOND, LeaseRequest::Revoke { id: 7 }, response);
    tale.put(3 * SECOND, "a", 0, 4);
    assert_eq!(tale.verdict(), None);
}

#[test]
fn an_unrenewed_lease_must_expire_after_faults_end() {
    for (ended, expected) in [(Some(20), None), (Some(29), lease("LATE")), (None, lease("LATE"))] {
        let mut tale = Tale::healed();
        if let Some(ended) = ended {
            tale.line(ended * SECOND, 1, 7, LeaseChange::Expired);
        }
        tale.put(30 * SECOND, "z", 0, 2);
        assert_eq!(tale.verdict(), expected, "{ended:?}");
    }
}

#[test]
fn the_ttl_starts_again_at_the_first_entry_that_a_new_leader_applies() {
    for (applied_at, expected) in [([11, 19], lease("LATE")), ([18, 19], None)] {
        let mut tale = Tale::healed();
        for (index, second) in (1..).zip(applied_at) {
            let fact = Fact::Applied { entry: LogId { term: 1, index }, digest: 0 };
            let time = second * SECOND;
            tale.history.push(Event::Observed(Observation { time, member: 1, fact }));
        }
        tale.line(27 * SECOND, 1, 7, LeaseChange::Expired);
        assert_eq!(tale.verdict(), expected, "{applied_at:?}");
    }
}

#[test]
fn only_a_timely_corrupt_alarm_delays_an_expiry_and_only_until_it_is_disarmed() {
    for (kind, listed, disarmed, expected) in [
        (AlarmKind::Corrupt, 12, 25, None),
        (AlarmKind::Corrupt, 12, 22, lease("LATE")),
        (AlarmKind::Corrupt, 24, 25, lease("LATE")),
        (AlarmKind::NoSpace, 12, 25, lease("LATE")),
    ] {
        let mut tale = Tale::healed();
        for (time, record) in [
            (listed * SECOND, MaintenanceRecord::Alarms { active: vec![kind] }),
            (disarmed * SECOND, MaintenanceRecord::Disarmed { kind, done: true }),
        ] {
            let line = MaintenanceLine { time, called: time, member: 1, record };
            tale.history.push(Event::Upkeep(line));
        }
        tale.line(29 * SECOND, 1, 7, LeaseChange::Expired);
        assert_eq!(tale.verdict(), expected, "{kind:?} from {listed} s to {disarmed} s");
    }
}

#[test]
fn the_text_of_a_refusal_can_show_a_corrupt_alarm() {
    for (cause, expected) in [(Error::Corrupt, None), (Error::NoSpace, lease("LATE"))] {
        let mut tale = Tale::healed();
        let op = tale.call(12 * SECOND, delete("k"));
        let error = Refusal { kind: RefusalKind::NotServed, text: format!("refused: {cause}") };
        tale.history.push(Event::Fail { time: 13 * SECOND, op, error });
        let record = MaintenanceRecord::Disarmed { kind: AlarmKind::Corrupt, done: true };
        let line = MaintenanceLine { time: 25 * SECOND, called: 25 * SECOND, member: 1, record };
        tale.history.push(Event::Upkeep(line));
        tale.line(29 * SECOND, 1, 7, LeaseChange::Expired);
        assert_eq!(tale.verdict(), expected, "{cause}");
    }
}

#[test]
fn maintenance_may_delay_an_expiry_only_by_the_stated_time() {
    for (delay, expected) in [(0, Some("LATE")), (8, Some("LATE")), (10, None)] {
        let mut tale = Tale::healed();
        tale.line(29 * SECOND, 1, 7, LeaseChange::Expired);
        let options = Options { maintenance_delay: delay * SECOND, ..Options::default() };
        let report = check(&tale.sorted(), &options);
        let guarantee = report.violations().map(|violation| violation.guarantee).next();
        assert_eq!(guarantee, expected, "{delay} s");
    }
}

#[test]
fn a_renewal_must_not_miss_a_lease_that_exists() {
    let mut lives = Tale::granted();
    lives.renew(SECOND, 7, 0);
    lives.line(6 * SECOND, 1, 7, LeaseChange::Expired);
    assert_eq!(lives.verdict(), lease("RENEWED"));
}

#[test]
fn key_that_was_attached_anew_stays_when_its_former_lease_ends() {
    let mut tale = Tale::granted();
    tale.grant(100, 8, 60, 1);
    tale.put(SECOND, "a", 7, 2);
    tale.put(2 * SECOND, "a", 8, 3);
    tale.line(6 * SECOND, 3, 7, LeaseChange::Expired);
    assert_eq!(tale.verdict(), None);
}

#[test]
fn time_to_live_must_cover_the_promise_of_the_grant() {
    let verdict = |ttl| {
        let mut tale = Tale::default().led();
        tale.grant(100, 7, 5, 1);
        tale.time_to_live(SECOND + SECOND / 2, 7, ttl, None);
        tale.verdict()
    };
    assert_eq!(verdict(2), lease("REMAINING"));
    assert_ne!(verdict(3), lease("REMAINING"));
}

#[test]
fn time_to_live_must_report_a_shrinking_ttl_and_the_attached_keys() {
    let mut grows = Tale::default().led();
    grows.grant(100, 7, 5, 1);
    grows.time_to_live(2 * SECOND, 7, 3, None);
    grows.time_to_live(3 * SECOND, 7, 4, None);
    assert_eq!(grows.verdict(), lease("REMAINING"));
    let mut keys = Tale::default().led();
    keys.grant(100, 7, 5, 1);
    keys.put(SECOND, "a", 7, 2);
    keys.time_to_live(2 * SECOND, 7, 3, Some(&[]));
    assert_eq!(keys.verdict(), lease("REMAINING"));
}

#[test]
fn lease_not_found_for_a_live_lease_is_a_violation() {
    for (at, expected) in [(2, lease("REFUSAL")), (7, None)] {
        let mut tale = Tale::granted();
        tale.line(6 * SECOND, 1, 7, LeaseChange::Expired);
        tale.refused(at * SECOND, "a");
        assert_eq!(tale.verdict(), expected, "{at}");
    }
}

#[test]
fn lease_that_nobody_granted_is_not_listed() {
    for (listed, expected) in
        [(vec![7], None), (vec![8], lease("LISTED")), (vec![7, 7], lease("LISTED"))]
    {
        let mut tale = Tale::granted();
        let leases = listed.clone();
        let response = LeaseResponse::List { header: header(1), leases };
        tale.asked(SECOND, LeaseRequest::List, response);
        assert_eq!(tale.verdict(), expected, "{listed:?}");
    }
}

#[test]
fn without_member_reports_expiry_is_inferred_from_deleted_keys() {
    let mut tale = Tale::granted();
    tale.put(SECOND, "a", 7, 2);
    tale.seen_deleted(2 * SECOND, &["a"], 3);
    tale.put(3 * SECOND, "b", 0, 4);
    let tale = tale.without_taps();
    assert_eq!(tale.verdict(), lease("EARLY"));
    let report = check(&tale.history, &Options::default());
    assert!(matches!(report.verdict("strict_serializability"), Some(Verdict::Pass)));
}

#[test]
fn without_member_reports_a_client_that_stops_waiting_for_a_lock_does_not_end_its_lease() {
    let mut tale = Tale::granted();
    let request = Request::Lock(LockRequest::Lock { name: "l".into(), lease: 7 });
    tale.timed_out(SECOND, 2 * SECOND, request);
    // The lock service put the client's key at revision 2 and deletes it at revision 3, after the timeout. The checker
    // must not mistake this deletion for an early expiry of the lease.
    tale.seen_deleted(2 * SECOND + 1, &["l/7"], 3);
    tale.put(3 * SECOND, "b", 0, 4);
    assert_eq!(tale.without_taps().verdict(), None);
}

#[test]
fn without_member_reports_the_order_of_events_shows_which_write_deleted_the_keys() {
    let mut tale = Tale::granted();
    tale.put(SECOND, "a", 7, 2);
    tale.put(SECOND + 20, "b", 7, 3);
    tale.timed_out(2 * SECOND, 4 * SECOND, txn([delete("b"), delete("a")]));
    // The watch sees `a` deleted before `b`. The timed-out transaction would have deleted `b` first, so the checker
    // must attribute the revision to the lease's expiry.
    tale.seen_deleted(6 * SECOND, &["a", "b"], 4);
    tale.put(7 * SECOND, "c", 0, 5);
    assert_eq!(tale.without_taps().verdict(), None);
}

/// A history in which a lease of five seconds is granted at time 0 and gets a key.
fn attached() -> Tale {
    let mut tale = Tale::granted().led();
    tale.put(SECOND, "a", 7, 2);
    tale
}

/// For each guarantee, a history that violates it.
pub(crate) fn falsified() -> Vec<(&'static str, History)> {
    let told = |guarantee, tell: &dyn Fn(&mut Tale)| {
        let mut tale = attached();
        tell(&mut tale);
        (guarantee, tale.sorted())
    };
    let expires =
        |tale: &mut Tale, time, revision| tale.line(time, revision, 7, LeaseChange::Expired);
    let listed = |tale: &mut Tale| {
        let response = LeaseResponse::List { header: header(2), leases: vec![8] };
        tale.asked(2 * SECOND, LeaseRequest::List, response);
    };
    vec![
        told("EARLY", &|tale| expires(tale, 4 * SECOND, 3)),
        told("LATE", &|tale| {
            tale.history.push(Event::Healed { time: 2 * SECOND });
            tale.put(30 * SECOND, "z", 0, 3);
        }),
        told("KEYS_LEFT", &|tale| expires(tale, 6 * SECOND, 2)),
        told("ATTACHED", &|tale| {
            expires(tale, 6 * SECOND, 3);
            tale.put(7 * SECOND, "b", 7, 4);
        }),
        told("RENEWED", &|tale| {
            expires(tale, 6 * SECOND, 3);
            tale.renew(7 * SECOND, 7, 5);
        }),
        told("TTL", &|tale| tale.renew(2 * SECOND, 7, 3)),
        told("REMAINING", &|tale| tale.time_to_live(2 * SECOND, 7, 9, None)),
        told("REFUSAL", &|tale| tale.refused(2 * SECOND, "b")),
        told("LISTED", &listed),
    ]
}

/// A history in which a lease's expiry creates a revision, although the lease has no keys.
pub(crate) fn lease_keys() -> History {
    let mut tale = attached();
    tale.put(2 * SECOND, "a", 0, 3);
    tale.line(6 * SECOND, 4, 7, LeaseChange::Expired);
    tale.put(7 * SECOND, "b", 0, 5);
    tale.sorted()
}
