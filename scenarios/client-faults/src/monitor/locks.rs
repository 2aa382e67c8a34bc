//! The check `unfenced-write`.
//!
//! Calls do not say which writes a lock protects. This check assumes that a lock protects a directory, unless a process
//! also writes to that directory while it has no lock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::compare::TargetUnion;
use detcd_api::etcdserverpb::request_op::Request as Operation;
use detcd_api::mvccpb::KeyValue;
use reports::Finding;

use super::senders::of_key;
use super::{Check, Exchange, Keys, Sender, TRACKED_MAX};
use crate::call::{Call, range_of};
use crate::key_range::{KeyRange, directory, shown};

#[derive(Default)]
pub(super) struct Locks {
    /// The locks that the client has asked for and not released, by key and process.
    claims: BTreeMap<(Bytes, u32), Claim>,
    /// The names of all locks so far. A single key may be a registration or a marker instead, so it counts only after
    /// the client has found it taken, or has released it and claimed it again.
    names: BTreeSet<Bytes>,
    released: BTreeSet<Bytes>,
    unprotected: BTreeSet<Bytes>,
    suspects: BTreeMap<Bytes, Finding>,
}

struct Claim {
    lease: i64,
    loss: Option<Loss>,
}

/// The state of a claim when its key was deleted.
#[derive(Clone, Copy)]
enum Loss {
    Owner {
        revision: i64,
    },
    /// The process may take the end of its wait for a grant, or only do other work. So its writes prove nothing.
    Waiter,
}

impl Claim {
    /// The revision at which the claim lost a lock that it owned.
    fn lost(&self) -> Option<i64> {
        match self.loss? {
            Loss::Owner { revision } => Some(revision),
            Loss::Waiter => None,
        }
    }
}

/// The key and the lease of a request for a lock. Client-side locks create a key with a lease if it is missing.
fn claim(call: &Call) -> Option<(Bytes, i64)> {
    match call {
        Call::Lock { key, lease } => Some((key.clone(), *lease)),
        Call::Txn(txn) => call.puts().filter(|put| put.lease != 0).find_map(|put| {
            let compare = txn.compare.iter().find(|it| it.key == put.key)?;
            matches!(
                compare.target_union,
                None | Some(
                    TargetUnion::CreateRevision(0)
                        | TargetUnion::ModRevision(0)
                        | TargetUnion::Version(0)
                )
            )
            .then(|| (put.key.clone(), put.lease))
        }),
        _ => None,
    }
}

/// In a lock with a queue, each waiter has a key that ends in its lease id. Other locks are a single key.
fn name(key: &Bytes, lease: i64) -> Bytes {
    let endings = [format!("/{lease:x}"), format!("/{lease}")];
    let is_queued = endings.iter().any(|ending| key.ends_with(ending.as_bytes()));
    if is_queued { directory(key) } else { key.clone() }
}

impl Locks {
    pub(super) fn is_lock(&self, key: &Bytes) -> bool {
        self.names.contains(key) || self.is_queued(key)
    }

    pub(super) fn is_queued(&self, key: &Bytes) -> bool {
        self.names.contains(&directory(key))
    }

    pub(super) fn requested(&mut self, sender: Sender, call: &Call, keys: &Keys) {
        let sizes = [
            self.claims.len(),
            self.names.len(),
            self.released.len(),
            self.unprotected.len(),
            self.suspects.len(),
        ];
        if sizes.iter().any(|size| *size >= TRACKED_MAX) {
            *self = Self::default();
        }
        match call {
            Call::Revoke(id) => self.claims.retain(|_, it| it.lease != *id),
            Call::Unlock(key) => self.claims.extract_if(of_key(key), |_, _| true).for_each(drop),
            // A process that asks for a new lease has probably noticed its loss.
            Call::Grant => self
                .claims
                .retain(|(_, process), it| *process != sender.process || it.loss.is_none()),
            _ => {
                for range in call.deletes() {
                    let from =
                        self.claims.range((range.key.clone(), 0)..).map(|(it, _)| it.clone());
                    for claim in Vec::from_iter(from.take_while(|(key, _)| range.contains(key))) {
                        self.claims.remove(&claim);
                        self.released.insert(claim.0);
                    }
                }
            }
        }
        if let Some((key, lease)) = claim(call) {
            let (name, is_taken) =
                (name(&key, lease), keys.get(&key).is_some_and(|it| it.lease != lease));
            if name != key || is_taken || self.released.contains(&key) {
                self.names.insert(name);
            }
            if is_taken {
                return;
            }
            self.claims.insert((key, sender.process), Claim { lease, loss: None });
        }
    }

    pub(super) fn deleted(&mut self, kv: &KeyValue, keys: &Keys) {
        let mut claims = self.claims.range_mut(of_key(&kv.key));
        let Some((id, claim)) = claims.find(|(_, it)| it.lease == kv.lease) else { return };
        let name = name(&kv.key, kv.lease);
        let was_waiting =
            name != kv.key && keys.below(&name).any(|it| it.create_revision < kv.create_revision);
        if !self.names.contains(&name) {
            let id = id.clone();
            self.claims.remove(&id);
        } else if was_waiting {
            claim.loss = Some(Loss::Waiter);
        } else {
            claim.loss = Some(Loss::Owner { revision: keys.revision });
        }
    }

    pub(super) fn has_loss(&self) -> bool {
        self.claims.values().any(|it| it.lost().is_some())
    }

    pub(super) fn executed(&mut self, exchange: &Exchange, keys: &Keys, now: Duration) {
        let Some(reply) = exchange.reply.as_ref().filter(|_| !exchange.call.has_comparison())
        else {
            return;
        };
        // A put with a lost lease fails, so a lease is a fence too.
        let is_unfenced = |it: &&Operation| match it {
            Operation::RequestPut(put) => put.lease == 0,
            other => matches!(other, Operation::RequestDeleteRange(_)),
        };
        let own =
            self.claims.iter().filter(|((_, process), _)| *process == exchange.sender.process);
        let losses = own.clone().filter_map(|((lock, _), it)| Some((lock, it.lost()?)));
        let is_locked = |((lock, _), it): (&(Bytes, u32), &Claim)| {
            it.loss.is_some() || keys.has_lease(lock, it.lease)
        };
        for KeyRange { key, .. } in reply.executed.iter().filter(is_unfenced).filter_map(range_of) {
            if self.is_lock(&key) {
                continue;
            }
            if let Some((lock, lost)) = losses.clone().find(|(_, at)| *at < reply.revision) {
                let message = format!(
                    "the program lost the lock {} at revision {lost}, and wrote {} at revision {} without a comparison",
                    shown(lock),
                    shown(&key),
                    reply.revision
                );
                let finding = Check::UnfencedWrite.finding(now, message);
                self.suspects.entry(directory(&key)).or_insert(finding);
            } else if !own.clone().any(is_locked) {
                self.unprotected.insert(directory(&key));
            }
        }
    }

    pub(super) fn finding(&self) -> Option<Finding> {
        let suspect = self.suspects.iter().find(|(it, _)| !self.unprotected.contains(*it));
        suspect.map(|(_, finding)| finding.clone())
    }
}
