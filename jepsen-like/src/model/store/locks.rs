//! The rules of locks and elections. Their changes of keys reach the log as ordinary requests.

use detcd_api::Error;
use detcd_api::authpb::permission::Type::Read;
use detcd_api::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};
use detcd_api::v3electionpb::{
    CampaignRequest, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest, ResignRequest,
    ResignResponse,
};
use detcd_api::v3lockpb::UnlockRequest;

use super::key_requests::{self, blob};
use super::reply::{Answer, any, refuse, reply, same, when};
use super::{Command, Requester, Store};
use crate::history::{self, Blob, Response, lock_key, lock_prefix};
use crate::workload::{convert, requests};

impl Store {
    /// `Lock` and `Campaign` take several steps, so one state decides only their permissions.
    pub(super) fn wait_for_turn(&self, command: &Command) -> Answer {
        // `LockRequest` has the same numbers for these fields.
        let CampaignRequest { name, lease, .. } = command.request();
        let key = lock_key(&blob(&name), lease);
        let put = history::PutRequest { key, lease, prev_kv: true, ..Default::default() };
        let by = &command.by;
        refuse([self.forbidden(by, &history::RequestOp::Put(put)), self.needs_waiters(by, &name)])?;
        Ok(any())
    }

    pub(super) fn unlock(&mut self, command: &Command) -> Answer {
        let UnlockRequest { key } = command.request();
        let delete = requests::delete_range(&DeleteRangeRequest::key(key));
        self.operate(&command.by, history::RequestOp::DeleteRange(delete), Vec::new())?;
        self.reply_with_revision()
    }

    pub(super) fn proclaim(&mut self, command: &Command) -> Answer {
        let ProclaimRequest { leader, value } = command.request();
        let LeaderKey { key, rev, lease, .. } = leader.ok_or(vec![Error::MissingLeaderKey])?;
        let put = PutRequest { lease, ..PutRequest::new(key.clone(), value) };
        let leads = self.write_if(&command.by, Compare::created_at(key, rev), put.into())?;
        refuse([when(!leads, Error::ElectionNotLeader)])?;
        self.reply_with_revision()
    }

    pub(super) fn resign(&mut self, command: &Command) -> Answer {
        let ResignRequest { leader } = command.request();
        let LeaderKey { key, rev, .. } = leader.ok_or(vec![Error::MissingLeaderKey])?;
        let delete = DeleteRangeRequest::key(key.clone());
        self.write_if(&command.by, Compare::created_at(key, rev), delete.into())?;
        self.reply_with_revision()
    }

    pub(super) fn leader(&self, command: &Command) -> Answer {
        let LeaderRequest { name } = command.request();
        refuse([self.needs_waiters(&command.by, &name)])?;
        let revision = self.keys.revision();
        let leader = self.keys.oldest_waiter(&blob(&name), revision).cloned();
        refuse([when(leader.is_none(), Error::ElectionNoLeader)])?;
        reply(move |given: LeaderResponse| {
            same("the revision", &revision, &given.header.unwrap_or_default().revision)?;
            same("the leader", &leader, &given.kv.map(convert::key_value))
        })
    }

    /// Returns whether the comparison holds.
    fn write_if(&mut self, by: &Requester, compare: Compare, write: RequestOp) -> Answer<bool> {
        let txn = TxnRequest { compare: vec![compare], success: vec![write], failure: Vec::new() };
        let txn = history::RequestOp::Txn(key_requests::txn(&txn, &mut Vec::new()));
        Ok(matches!(self.operate(by, txn, Vec::new())?, Response::Txn(txn) if txn.succeeded))
    }

    fn needs_waiters(&self, by: &Requester, name: &[u8]) -> Option<Error> {
        let end = Blob::from([name, b"0"].concat());
        self.tables.accounts.needs(by, Read, &lock_prefix(&name.into()), &end)
    }

    /// The reply of a method whose response has only a header.
    fn reply_with_revision(&self) -> Answer {
        let revision = self.keys.revision();
        reply(move |given: ResignResponse| {
            same("the revision", &revision, &given.header.unwrap_or_default().revision)
        })
    }
}
