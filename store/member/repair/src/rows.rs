//! Exchanges the rows of damaged blocks. Both sides need only their open database, and neither Raft nor the index.

use std::fmt;
use std::marker::PhantomData;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::peer::{self, rows_reply};
use detcd_machine::{MetaKey, Revision, RowRef};
use detcd_raft::peers::{Peers, Purpose};
use detcd_raft::{MemberNode, codec};
use detcd_runtime::Runtime;
use detcd_state::Lineage;
use detcd_storage::{self as storage, Answer, LastApplied, RowCopy, RowSource, Storage};
use detcd_tls::Dialer;
use tonic::{Code, Status};

use crate::service::client_on;

pub(crate) struct OtherMembers<R> {
    pub(crate) ids: (u64, u64),
    pub(crate) dialer: Dialer,
    pub(crate) election_timeout: Duration,
    pub(crate) runtime: PhantomData<R>,
}

impl<R> fmt::Debug for OtherMembers<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OtherMembers").field("ids", &self.ids).finish_non_exhaustive()
    }
}

impl<R: Runtime> RowSource for OtherMembers<R> {
    fn ask(
        &self,
        range: &Range<Revision>,
        last_applied: &LastApplied,
        meta: &dyn Fn(&MetaKey) -> Option<Bytes>,
    ) -> Vec<Answer> {
        let (cluster_id, own) = self.ids;
        let stored =
            codec::decode_stored_membership(last_applied.membership.clone()).unwrap_or_default();
        let peers = Peers::<R>::new(self.dialer.clone(), cluster_id, self.election_timeout);
        let patience = 5 * self.election_timeout;
        let ask = |(id, node): (&u64, &MemberNode)| -> Answer {
            let request = peer::RowsRequest {
                cluster_id,
                recipient: *id,
                lineage: meta(&Lineage::KEY).unwrap_or_default(),
                start: encode_revision(range.start),
                end: encode_revision(range.end),
            };
            let fetching = fetch(peers.clone(), node.clone(), request);
            Box::pin(async move { R::timeout(patience, fetching).await.ok()? })
        };
        stored.nodes().filter(|(id, _)| **id != own).map(ask).collect()
    }
}

async fn fetch<R: Runtime>(
    peers: Peers<R>,
    node: MemberNode,
    request: peer::RowsRequest,
) -> Option<Vec<RowCopy>> {
    let channel = peers.channel(request.recipient, &node, Purpose::Snapshot).await.ok()?;
    match client_on(channel).rows(request).await {
        Ok(reply) => Some(reply.get_ref().rows.iter().filter_map(decode).collect()),
        Err(status) => {
            matches!(status.code(), Code::FailedPrecondition | Code::Unimplemented).then(Vec::new)
        }
    }
}

pub(crate) async fn supply<R: Runtime>(
    storage: &Storage<R>,
    request: peer::RowsRequest,
) -> Result<peer::RowsReply, Status> {
    let stopped = |error: storage::Error| Status::unavailable(error.to_string());
    if storage.durable_meta(&Lineage::KEY).map_err(stopped)?.unwrap_or_default() != request.lineage
    {
        return Err(Status::failed_precondition("the member has another lineage"));
    }
    let range = decode_revision(&request.start).zip(decode_revision(&request.end));
    let (start, end) = range.ok_or_else(|| Status::invalid_argument("a revision has 16 bytes"))?;
    let copies = storage.copies(start..end).await.map_err(stopped)?;
    Ok(peer::RowsReply { rows: copies.iter().map(encode).collect() })
}

fn encode(copy: &RowCopy) -> rows_reply::Row {
    let mut row = Vec::new();
    RowRef::from(&copy.row).encode(&mut row);
    rows_reply::Row {
        revision: encode_revision(copy.revision),
        row: row.into(),
        is_live: copy.is_live,
    }
}

fn decode(message: &rows_reply::Row) -> Option<RowCopy> {
    let row = RowRef::decode(&message.row).ok()?.to_row();
    Some(RowCopy { revision: decode_revision(&message.revision)?, row, is_live: message.is_live })
}

fn encode_revision(revision: Revision) -> Bytes {
    Bytes::copy_from_slice(&revision.to_bytes())
}

fn decode_revision(bytes: &[u8]) -> Option<Revision> {
    bytes.try_into().ok().map(Revision::from_bytes)
}
