//! Runs one server, sends requests to it, and resets it between test cases.

use std::io;
use std::path::Path;
use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{
    AlarmRequest, CompactionRequest, DeleteRangeRequest, LeaseRevokeRequest, PutRequest,
    RangeRequest,
};
use tonic::{Code, Status};

use crate::auth;
use crate::channel::{self, Channel};
use crate::fields::Fields;
use crate::request::Request;
use crate::send;
use crate::server::Server;
use crate::server_state::ServerState;

const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for a response. A timeout is compared like any other result.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// Upper bound on how long a compaction takes to physically remove rows. etcd commits removals every 100 ms.
const REMOVED_AFTER: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub struct ServerUnderTest {
    server: Server,
    client: Client<Channel>,
    known: ServerState,
}

#[deprecated(note = "use `ServerUnderTest`")]
pub type Session = ServerUnderTest;

impl ServerUnderTest {
    pub async fn start(binary: &Path, folder: &Path, flags: &[String]) -> io::Result<Self> {
        let server = Server::start(binary, folder, flags)?;
        let client = serving(&server).await?;
        let mut session = Self { server, client, known: ServerState::default() };
        session.learn().await.map_err(io::Error::other)?;
        Ok(session)
    }

    /// The client address as `host:port`.
    pub fn address(&self) -> &str {
        &self.server.address
    }

    async fn restart(&mut self) -> io::Result<Fields> {
        self.server.restart()?;
        self.client = serving(&self.server).await?;
        Ok(Fields::new())
    }

    /// Sends a request and returns the fields of its answer or error.
    pub async fn ask(&mut self, request: &Request) -> Fields {
        if *request == Request::Restart {
            let restarted = self.restart().await;
            return restarted
                .unwrap_or_else(|error| Fields::from([("restart".to_owned(), error.to_string())]));
        }
        if matches!(request.bare(), Request::HashKv(_)) {
            self.settle().await;
        }
        let mut request = request.clone();
        self.known.resolve(&mut request);
        let answer = send::send(&self.client, request, &mut self.known);
        match tokio::time::timeout(ANSWER_TIMEOUT, answer).await {
            Ok(Ok(fields)) => fields,
            Ok(Err(status)) => send::refusal(&status),
            Err(_) => Fields::from([("no answer".to_owned(), format!("{ANSWER_TIMEOUT:?}"))]),
        }
    }

    /// Waits until the last compaction has removed the old rows, because etcd's hash includes rows
    /// that are waiting for removal.
    async fn settle(&self) {
        if let Some(compacted) = self.known.compacted_when {
            tokio::time::sleep_until((compacted + REMOVED_AFTER).into()).await;
        }
    }

    pub fn has_users(&self) -> bool {
        self.known.has_users
    }

    /// The auth revision, which counts changes of users and roles.
    pub async fn auth_revision(&self) -> Result<u64, Status> {
        auth::revision(&self.client).await
    }

    pub fn revision(&self) -> i64 {
        self.known.revision
    }

    pub fn log(&self) -> String {
        self.server.log()
    }

    async fn learn(&mut self) -> Result<(), Status> {
        let answer = self.client.kv().range(RangeRequest::key("probe")).await?.into_inner();
        self.known.revision = answer.header.map_or(0, |header| header.revision);
        Ok(())
    }

    /// Removes all users, roles, alarms, leases and keys.
    pub async fn clear(&mut self) -> Result<(), Status> {
        if self.known.has_users {
            auth::tidy(&self.client, &mut self.known).await?;
        }
        self.disarm().await?;
        self.revoke().await?;
        self.client.kv().delete_range(DeleteRangeRequest::all()).await?;
        self.learn().await
    }

    async fn disarm(&mut self) -> Result<(), Status> {
        let list = AlarmRequest::default();
        let raised = self.client.maintenance().alarm(list).await?.into_inner().alarms;
        for alarm in raised {
            let request = AlarmRequest {
                action: AlarmAction::Deactivate.into(),
                member_id: alarm.member_id,
                alarm: alarm.alarm,
            };
            self.client.maintenance().alarm(request).await?;
        }
        Ok(())
    }

    async fn revoke(&mut self) -> Result<(), Status> {
        for id in std::mem::take(&mut self.known.leases) {
            match self.client.lease().lease_revoke(LeaseRevokeRequest { id }).await {
                Err(status) if status.code() != Code::NotFound => return Err(status),
                _ => {}
            }
        }
        Ok(())
    }

    /// Compacts the whole history.
    pub async fn compact(&mut self) -> Result<(), Status> {
        let revision = self.known.revision;
        let request = CompactionRequest { revision, physical: true };
        self.client.kv().compact(request).await?;
        self.known.compacted_at(revision);
        Ok(())
    }

    /// Writes a key until the store reaches this revision.
    pub async fn advance(&mut self, revision: i64) -> Result<(), Status> {
        while self.known.revision < revision {
            self.client.kv().put(PutRequest::new("pad", "")).await?;
            self.learn().await?;
        }
        Ok(())
    }
}

/// Waits until the server answers. An error about a missing token counts as an answer.
async fn serving(server: &Server) -> io::Result<Client<Channel>> {
    let serves = |answer: Result<(), Status>| match answer {
        Ok(()) => true,
        Err(status) => status.code() == Code::InvalidArgument,
    };
    let serving = async {
        loop {
            if let Ok(client) = client(&server.address).await
                && serves(client.kv().range(RangeRequest::key("probe")).await.map(|_| ()))
            {
                return client;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let served = tokio::time::timeout(START_TIMEOUT, serving).await;
    served.map_err(|_| io::Error::other(format!("the server is not ready:\n{}", server.log())))
}

pub(crate) async fn client(address: &str) -> io::Result<Client<Channel>> {
    let channel = channel::connect(address).await?;
    let origin = format!("http://{address}").parse().map_err(io::Error::other)?;
    Ok(Client::new(channel, origin))
}
