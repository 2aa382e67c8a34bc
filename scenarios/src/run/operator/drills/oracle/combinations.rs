//! Lets the oracle judge every combination of the options of a request, on a state in which each option matters.
//!
//! Random requests seldom meet such a state: a sort needs keys in different orders, and a refusal needs a user with
//! only half of the permissions.

use detcd_api::authpb::Permission;
use detcd_api::etcdserverpb::compare::TargetUnion;
use detcd_api::etcdserverpb::*;
use prost::Message;

use super::TTL_MIN;
use super::examiner::Examiner;
use crate::dice::Dice;
use crate::run::operator::drills::Instructor;
use crate::run::operator::drills::lab::range_options::{self, COMBINATIONS};
use crate::run::operator::mistakes::Checked;
use crate::workload::methods::METHODS;
use crate::workload::random_message::USER;

/// The user may read the first key, write the second, do both with the third, and nothing with the last.
const GUARDED: [&str; 4] = ["1", "3", "5", "7"];
const RANDOM_REQUESTS: usize = 300;

impl Instructor {
    /// Returns an examiner for the only member, with the keys `0` to `7`. Their values, versions and revisions have
    /// different orders and some ties.
    async fn examine_keys(&mut self, enables_auth: bool) -> Checked<Examiner> {
        self.await_service(1).await?;
        let mut examiner =
            Examiner::new(self.clear(1).await?, self.channels(&[1]).await?, None, false);
        examiner.protects_root = true;
        examiner.begin(enables_auth).await?;
        for count in [3, 3, 8, 1, 2, 1] {
            let keys = self.dice.shuffled((0..8).collect()).into_iter().take(count);
            let put = |key: u8| PutRequest {
                lease: self.dice.below(2).cast_signed(),
                ..PutRequest::new(key.to_string(), self.dice.below(5).to_string())
            };
            examiner.send_as_root("Txn", &txn(keys.map(put).map(Into::into).collect())).await?;
        }
        Ok(examiner)
    }

    pub(in crate::run::operator::drills) async fn combine_reads(&mut self) -> Checked {
        let mut examiner = self.examine_keys(false).await?;
        for number in 0..COMBINATIONS {
            let range =
                range_options::combination(number, examiner.oracle.revision(), &mut self.dice);
            examiner
                .send_as_root(self.dice.pick::<&str>(&["Range", "Range", "RangeStream"]), &range)
                .await?;
        }
        for (target, result, offset) in triples(5, 4, 3) {
            let (key, end) = *self.dice.pick(&[("2", ""), ("2", "5"), ("8", ""), ("8", "9")]);
            let compare =
                vec![comparison((key, end), target, result, offset, examiner.oracle.revision())];
            examiner.send_as_root("Txn", &TxnRequest { compare, ..Default::default() }).await?;
        }
        examiner.finish()
    }

    pub(in crate::run::operator::drills) async fn combine_writes(&mut self) -> Checked {
        let mut examiner = self.examine_keys(false).await?;
        examiner.send_as_root("LeaseGrant", &LeaseGrantRequest { id: 2, ttl: TTL_MIN }).await?;
        for (options, lease, wrapping) in self.dice.shuffled(triples(8, 4, 3)) {
            let key = self.dice.below(10).to_string();
            if self.dice.percent(10) {
                examiner
                    .send_as_root("Watch", &watch(&mut self.dice, examiner.oracle.revision()))
                    .await?;
            }
            let is_on = |option: i32| options & (1 << option) != 0;
            let put = PutRequest {
                prev_kv: is_on(0),
                ignore_value: is_on(1),
                ignore_lease: is_on(2),
                lease: lease.into(),
                ..PutRequest::new(
                    key.clone(),
                    if is_on(1) && self.dice.percent(90) { "" } else { "v" },
                )
            };
            examiner.send_wrapped(None, "Put", put, wrapping).await?;
            if self.dice.percent(20) {
                let end = *self.dice.pick(&["", "", "4", "\0"]);
                let delete = DeleteRangeRequest {
                    prev_kv: is_on(0),
                    ..DeleteRangeRequest::between(key, end)
                };
                examiner.send_wrapped(None, "DeleteRange", delete, wrapping).await?;
            }
            let id = self.dice.between(1..=2).cast_signed();
            examiner
                .send_as_root("LeaseTimeToLive", &LeaseTimeToLiveRequest { id, keys: true })
                .await?;
        }
        self.restart_and_compare(&mut examiner).await?;
        examiner.finish()
    }

    pub(in crate::run::operator::drills) async fn combine_permissions(&mut self) -> Checked {
        let mut examiner = self.examine_keys(true).await?;
        for (perm_type, key) in (0..3).zip(GUARDED) {
            examiner.grant(perm_type, key, "").await?;
        }
        for (id, key) in (10..).zip(GUARDED) {
            examiner.send_as_root("LeaseGrant", &LeaseGrantRequest { id, ttl: TTL_MIN }).await?;
            examiner
                .send_as_root("Put", &PutRequest { lease: id, ..PutRequest::new(key, "") })
                .await?;
            let put = PutRequest { lease: id, ..PutRequest::new("5", "") };
            examiner.send_wrapped(Some(USER), "Put", put, self.dice.below(3) as i32).await?;
            examiner.try_lease(id).await?;
            for wrapping in 0..4 {
                examiner.try_range(key, "", wrapping).await?;
            }
        }
        // Ranges may overlap, touch or leave gaps.
        let bound = |dice: &mut Dice| *dice.pick(&["0", "1", "1\0", "2", "3", "4", "5", "7"]);
        let end =
            |dice: &mut Dice| if dice.percent(25) { *dice.pick(&["", "\0"]) } else { bound(dice) };
        for _ in 0..12 {
            examiner
                .grant(self.dice.below(3) as i32, bound(&mut self.dice), end(&mut self.dice))
                .await?;
            for _ in 0..2 {
                examiner
                    .try_range(
                        bound(&mut self.dice),
                        end(&mut self.dice),
                        self.dice.below(4) as i32,
                    )
                    .await?;
            }
        }
        examiner.finish()
    }

    /// Sends random requests of one service, so that they build on each other.
    pub(in crate::run::operator::drills) async fn concentrate_on(
        &mut self,
        service: &str,
    ) -> Checked {
        let enables_auth = self.dice.percent(50);
        let (mut examiner, mut earlier) = (self.examine_keys(enables_auth).await?, Vec::new());
        let own = METHODS.iter().filter(|method| method.parent_service().name() == service);
        let names: Vec<&str> = own.map(|method| method.name()).chain(["Put", "Watch"]).collect();
        for _ in 0..RANDOM_REQUESTS {
            let (method, request) = self.draw_request(Some(&names), &examiner, &mut earlier);
            examiner.send(method, &request, self.draw_user(method), Default::default()).await?;
        }
        self.restart_and_compare(&mut examiner).await?;
        examiner.finish()
    }

    async fn restart_and_compare(&mut self, examiner: &mut Examiner) -> Checked {
        self.restart_some().await;
        self.await_service(1).await?;
        examiner.reconnect(self.channels(&[1]).await?);
        examiner.take_inventory().await
    }
}

impl Examiner {
    async fn grant(&mut self, perm_type: i32, key: &'static str, end: &'static str) -> Checked {
        let perm = Some(Permission { perm_type, key: key.into(), range_end: end.into() });
        let grant = AuthRoleGrantPermissionRequest { name: USER.into(), perm };
        self.send_as_root("RoleGrantPermission", &grant).await
    }

    /// Sends a request alone, in a transaction, in a nested one, or in a branch that does not run.
    async fn send_wrapped(
        &mut self,
        user: Option<&'static str>,
        method: &str,
        request: impl Message + Into<RequestOp>,
        wrapping: i32,
    ) -> Checked {
        let wrapped = match wrapping {
            0 => return self.send_as(user, method, &request).await,
            1 => txn(vec![request.into()]),
            2 => txn(vec![txn(vec![request.into()]).into()]),
            _ => TxnRequest { failure: vec![request.into()], ..Default::default() },
        };
        self.send_as(user, "Txn", &wrapped).await
    }

    /// The user makes every kind of access to the range.
    async fn try_range(&mut self, key: &'static str, end: &'static str, wrapping: i32) -> Checked {
        let user = Some(USER);
        self.send_wrapped(user, "Range", RangeRequest::between(key, end), wrapping).await?;
        let compare = vec![comparison((key, end), 0, 0, 0, 0)];
        self.send_as(user, "Txn", &TxnRequest { compare, ..Default::default() }).await?;
        if wrapping == 0 {
            self.send_as(user, "RangeStream", &RangeRequest::between(key, end)).await?;
            self.send_as(user, "Watch", &WatchRequest::from(WatchCreateRequest::between(key, end)))
                .await?;
        }
        for prev_kv in [false, true] {
            let delete = DeleteRangeRequest { prev_kv, ..DeleteRangeRequest::between(key, end) };
            self.send_wrapped(user, "DeleteRange", delete, wrapping).await?;
            self.send_wrapped(
                user,
                "Put",
                PutRequest { prev_kv, ..PutRequest::new(key, "") },
                wrapping,
            )
            .await?;
        }
        Ok(())
    }

    async fn try_lease(&mut self, id: i64) -> Checked {
        for user in [None, Some(USER)] {
            for keys in [false, true] {
                self.send_as(user, "LeaseTimeToLive", &LeaseTimeToLiveRequest { id, keys }).await?;
            }
            self.send_as(user, "LeaseLeases", &()).await?;
            self.send_as(user, "LeaseKeepAlive", &LeaseKeepAliveRequest { id }).await?;
            self.send_as(user, "LeaseRevoke", &LeaseRevokeRequest { id }).await?;
        }
        Ok(())
    }
}

fn txn(success: Vec<RequestOp>) -> TxnRequest {
    TxnRequest { success, ..Default::default() }
}

/// All triples of numbers below these bounds.
fn triples(first: i32, second: i32, third: i32) -> Vec<(i32, i32, i32)> {
    (0..first * second * third)
        .map(|it| (it % first, it / first % second, it / first / second))
        .collect()
}

/// Compares a field with a low, a middle or a high value, by an `offset` from 0 to 2.
fn comparison(
    (key, end): (&'static str, &'static str),
    target: i32,
    result: i32,
    offset: i32,
    revision: i64,
) -> Compare {
    let number = i64::from(offset);
    let value = match target {
        0 => TargetUnion::Version(number),
        1 => TargetUnion::CreateRevision(revision - 5 + number),
        2 => TargetUnion::ModRevision(revision - 3 + number),
        3 => TargetUnion::Value((number + 1).to_string().into()),
        _ => TargetUnion::Lease(number),
    };
    Compare { result, target, key: key.into(), range_end: end.into(), target_union: Some(value) }
}

fn watch(dice: &mut Dice, revision: i64) -> WatchRequest {
    let (key, end) = *dice.pick(&[("2", ""), ("2", "6"), ("4", "\0")]);
    WatchRequest::from(WatchCreateRequest {
        prev_kv: dice.percent(50),
        filters: dice.pick::<&[i32]>(&[&[], &[], &[0], &[1]]).to_vec(),
        start_revision: *dice.pick(&[0, revision - 4, revision, revision + 2]),
        ..WatchCreateRequest::between(key, end)
    })
}
