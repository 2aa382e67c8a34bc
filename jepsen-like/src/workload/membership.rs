//! Changes the membership as a client of the store, and classifies the results.
//!
//! This module only sends the requests. The caller decides which change to make, and starts or
//! stops the affected members.

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::{
    Member, MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
    MemberUpdateRequest, MoveLeaderRequest,
};
use tonic::Status;

use super::login::Caller;
use super::{Channel, Session, World};

/// Timeout for a membership change. It exceeds the server's request timeout, so that the server's error arrives first.
const PATIENCE: Duration = Duration::from_secs(8);
const CONNECT_PATIENCE: Duration = Duration::from_secs(1);
const LIST_PATIENCE: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ask {
    Add {
        peer_url: String,
        is_learner: bool,
    },
    /// Removes the member with this id.
    Remove(u64),
    /// Promotes the learner with this id.
    Promote(u64),
    /// Transfers leadership to the member with this id.
    MoveLeader(u64),
}

#[derive(Debug, Clone, PartialEq)]
pub enum Asked {
    /// The change succeeded. Holds the resulting member list, which is empty for `MoveLeader`.
    Done(Vec<Member>),
    /// The change was refused and has no effect.
    Refused(Error),
    /// The outcome is unknown; the change may still happen later.
    Unknown,
}

#[derive(Debug)]
pub struct Operator<W: World> {
    session: Session<W>,
}

impl<W: World> Operator<W> {
    pub fn new(session: Session<W>) -> Self {
        Self { session }
    }

    pub async fn ask(&mut self, via: usize, ask: &Ask) -> Asked {
        let Some(client) = self.session.caller(via, CONNECT_PATIENCE).await else {
            return Asked::Unknown;
        };
        let ended = self.session.machine().timeout(PATIENCE, send(&client, ask)).await;
        match self.session.note_end(via, ended) {
            Some(Ok(members)) => Asked::Done(members),
            Some(Err(status)) => refusal(&status).map_or(Asked::Unknown, Asked::Refused),
            None => Asked::Unknown,
        }
    }

    /// Sets the peer URLs that `member` already has. Returns whether the update has succeeded.
    pub async fn update_with_same_urls(&mut self, via: usize, member: &Member) -> bool {
        let Some(client) = self.session.caller(via, CONNECT_PATIENCE).await else { return false };
        let request = MemberUpdateRequest { id: member.id, peer_ur_ls: member.peer_ur_ls.clone() };
        let mut cluster = client.cluster();
        let updating = cluster.member_update(request);
        matches!(self.session.machine().timeout(CONNECT_PATIENCE, updating).await, Ok(Ok(_)))
    }

    /// Reads the member list linearizably through the member `via`; `None` if the request fails.
    pub async fn list(&mut self, via: usize) -> Option<Vec<Member>> {
        let client = self.session.caller(via, CONNECT_PATIENCE).await?;
        let request = MemberListRequest { linearizable: true };
        let mut cluster = client.cluster();
        let asking = cluster.member_list(request);
        let patience = LIST_PATIENCE + self.session.machine().slack();
        let ended = self.session.machine().timeout(patience, asking).await;
        Some(self.session.note_end(via, ended)?.ok()?.into_inner().members)
    }
}

async fn send<C: Channel>(client: &Caller<C>, ask: &Ask) -> Result<Vec<Member>, Status> {
    let mut cluster = client.cluster();
    Ok(match ask {
        Ask::Add { peer_url, is_learner } => {
            let (peer_ur_ls, is_learner) = (vec![peer_url.clone()], *is_learner);
            let request = MemberAddRequest { peer_ur_ls, is_learner };
            cluster.member_add(request).await?.into_inner().members
        }
        Ask::Remove(id) => {
            cluster.member_remove(MemberRemoveRequest { id: *id }).await?.into_inner().members
        }
        Ask::Promote(id) => {
            cluster.member_promote(MemberPromoteRequest { id: *id }).await?.into_inner().members
        }
        Ask::MoveLeader(target_id) => {
            let request = MoveLeaderRequest { target_id: *target_id };
            client.maintenance().move_leader(request).await?;
            Vec::new()
        }
    })
}

/// Returns the error if it proves that the request had no effect. `None` means that the outcome is unknown.
fn refusal(status: &Status) -> Option<Error> {
    // Identify the error by its message, because some errors have only a generic gRPC code.
    let error = Error::from_status(status)?;
    let is_certain = matches!(
        error,
        Error::MemberExist
            | Error::PeerURLExist
            | Error::MemberNotEnoughStarted
            | Error::MemberBadURLs
            | Error::MemberNotFound
            | Error::MemberNotLearner
            | Error::LearnerNotReady
            | Error::TooManyLearners
            | Error::Unhealthy
            | Error::NotLeader
            | Error::BadLeaderTransferee
    );
    is_certain.then_some(error)
}
