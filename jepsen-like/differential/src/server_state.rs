//! Tracks a server's revisions, leases and tokens from its responses. The tracked values replace the placeholders
//! (`Symbol`) in generated requests.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use detcd_api::etcdserverpb::compare::TargetUnion;
use detcd_api::etcdserverpb::request_op::Request as Op;
use detcd_api::etcdserverpb::{Compare, RangeRequest, RequestOp, TxnRequest};

use crate::auth::Credentials;
use crate::request::Request;
use crate::symbol::Symbol;
use crate::watch::Step;

#[derive(Debug, Clone, Default)]
pub struct ServerState {
    /// The revision in the latest answer.
    pub revision: i64,
    /// The revision of the last successful compaction.
    pub compacted: i64,
    /// The revisions of all successful compactions, including those that reset the server between test cases.
    pub compactions: BTreeSet<i64>,
    pub compacted_when: Option<Instant>,
    /// The granted leases, the newest last.
    pub leases: Vec<i64>,
    /// Each user's latest token.
    pub tokens: BTreeMap<String, String>,
    /// The token for the current request.
    pub current_token: Option<String>,
    pub has_users: bool,
    pub auth_enabled: bool,
    /// Whether requests carry the metadata `hasleader`.
    pub requires_leader: bool,
}

impl ServerState {
    /// Replaces the placeholders in one step of a watch stream with real revisions and lease ids.
    pub fn resolve_step(&self, step: &mut Step) {
        match step {
            Step::Create(create) => {
                self.number(&mut create.start_revision);
            }
            Step::Write(request) => self.resolve(request),
            Step::Cancel(_) => {}
        }
    }

    pub fn compacted_at(&mut self, revision: i64) {
        self.compacted = revision;
        self.compactions.insert(revision);
        self.compacted_when = Some(Instant::now());
    }

    pub fn token_of(&self, who: &Credentials) -> Option<String> {
        match who {
            Credentials::User(name) => self.tokens.get(name).cloned(),
            Credentials::Token(token) => Some(token.clone()),
        }
    }

    fn number(&self, number: &mut i64) {
        match Symbol::of(*number) {
            Some(Symbol::Current(delta)) => *number = self.revision + delta,
            Some(Symbol::Compacted(delta)) => *number = self.compacted + delta,
            Some(Symbol::Lease(age)) => {
                let age = usize::try_from(age).unwrap_or(0);
                *number = self.leases.iter().rev().nth(age).copied().unwrap_or(77);
            }
            None => {}
        }
    }

    /// Replaces the placeholders in a request with real revisions and lease ids.
    pub fn resolve(&self, request: &mut Request) {
        match request {
            Request::Range(range) => self.range(range),
            Request::Put(put) => self.number(&mut put.lease),
            Request::Txn(txn) => self.txn(txn),
            Request::Compact(compact) => self.number(&mut compact.revision),
            Request::LeaseGrant(grant) => self.number(&mut grant.id),
            Request::LeaseRevoke(revoke) => self.number(&mut revoke.id),
            Request::LeaseTimeToLive(time) => self.number(&mut time.id),
            Request::LeaseKeepAlive(renewal) => self.number(&mut renewal.id),
            Request::HashKv(hash) => {
                self.number(&mut hash.revision);
                // Avoid hashing at the revision of a compaction. Only newer etcd versions keep the hash of such a
                // revision, so the servers would differ.
                while self.compactions.contains(&hash.revision) {
                    hash.revision -= 1;
                }
            }
            Request::As(_, request) => self.resolve(request),
            Request::DeleteRange(_)
            | Request::Auth(_)
            | Request::Restart
            | Request::LeaseLeases
            | Request::Alarm(_)
            | Request::MemberList(_)
            | Request::MoveLeader(_)
            | Request::Status
            // The placeholders of a watch stream are replaced later, in `resolve_step`, because each write between the
            // steps changes the current revision.
            | Request::Watch(_) => {}
        }
    }

    fn range(&self, range: &mut RangeRequest) {
        for number in [
            &mut range.revision,
            &mut range.min_mod_revision,
            &mut range.max_mod_revision,
            &mut range.min_create_revision,
            &mut range.max_create_revision,
        ] {
            self.number(number);
        }
    }

    fn txn(&self, txn: &mut TxnRequest) {
        txn.compare.iter_mut().for_each(|compare| self.compare(compare));
        txn.success.iter_mut().chain(&mut txn.failure).for_each(|op| self.op(op));
    }

    fn compare(&self, compare: &mut Compare) {
        match &mut compare.target_union {
            Some(
                TargetUnion::Version(number)
                | TargetUnion::CreateRevision(number)
                | TargetUnion::ModRevision(number)
                | TargetUnion::Lease(number),
            ) => self.number(number),
            Some(TargetUnion::Value(_)) | None => {}
        }
    }

    fn op(&self, op: &mut RequestOp) {
        match &mut op.request {
            Some(Op::RequestRange(range)) => self.range(range),
            Some(Op::RequestPut(put)) => self.number(&mut put.lease),
            Some(Op::RequestTxn(txn)) => self.txn(txn),
            Some(Op::RequestDeleteRange(_)) | None => {}
        }
    }
}
