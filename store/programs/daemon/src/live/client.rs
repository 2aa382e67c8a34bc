//! Calls the client API of the etcd member.

use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::{
    DeleteRangeRequest, RangeRequest, RangeResponse, SnapshotRequest, StatusRequest,
};
use detcd_ctl::cli::{Cli, Global};
use detcd_ctl::environment;
use detcd_ctl::failure::Failure;
use detcd_ctl::session::Session;
use detcd_node::config::Config;
use futures_util::{Stream, TryStreamExt as _};
use tokio::sync::Mutex;
use tonic::Code;

const CREDENTIALS: &str =
    "give root's credentials in ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY or ETCDCTL_USER";
/// The time in which a URL must lead to the member.
const SEARCH_LIMIT: Duration = Duration::from_secs(30);

/// Reads the `ETCDCTL_` variables. The paths stay valid in another working directory.
pub(super) fn credentials() -> Result<Global, String> {
    let variables = environment::variables();
    let parsed =
        environment::merged(vec!["version".into()], variables).and_then(Cli::from_arguments);
    let mut global = parsed.map_err(Failure::into_text)?.global;
    for path in [&mut global.cacert, &mut global.cert, &mut global.key].into_iter().flatten() {
        let absolute = std::path::absolute(&path).map_err(|error| format!("{path}: {error}"))?;
        *path = absolute.display().to_string();
    }
    Ok(global)
}

pub(super) struct Client {
    pub(super) version: String,
    endpoint: String,
    credentials: Global,
    /// The session for reads and deletions; `None` after a failure.
    session: Mutex<Option<Session>>,
}

impl Client {
    /// Finds a client URL at which `member` answers. The advertised URLs come last, because they may name a load balancer.
    pub(super) async fn find(
        member: u64,
        config: &Config,
        credentials: &Global,
    ) -> Result<Self, String> {
        let mut problems = Vec::new();
        for url in config.listen_client_urls.iter().chain(&config.advertise_client_urls) {
            let asking = async {
                let session = Session::open_without_retry(url, credentials).await?;
                session.answer(session.client.maintenance().status(StatusRequest {})).await
            };
            let problem = match tokio::time::timeout(SEARCH_LIMIT, asking).await {
                Ok(Ok(status)) if status.header.is_some_and(|it| it.member_id == member) => {
                    let (endpoint, credentials) = (url.clone(), credentials.clone());
                    return Ok(Self {
                        version: status.version,
                        endpoint,
                        credentials,
                        session: None.into(),
                    });
                }
                Ok(Ok(_)) => "another member answers".to_owned(),
                Ok(Err(failure)) => failure.into_text(),
                Err(_) => "no answer".to_owned(),
            };
            problems.push(format!("{url}: {problem}"));
        }
        problems.dedup();
        Err(format!("cannot call etcd ({}): {CREDENTIALS}", problems.join("; ")))
    }

    async fn open(&self) -> Result<Session, String> {
        Session::open_without_retry(&self.endpoint, &self.credentials)
            .await
            .map_err(Failure::into_text)
    }

    pub(super) async fn snapshot(
        &self,
    ) -> Result<impl Stream<Item = Result<Bytes, String>>, String> {
        let session = self.open().await?;
        let pieces = session.client.maintenance().snapshot(SnapshotRequest {}).await;
        let pieces = pieces.map_err(failed("snapshot"))?.into_inner();
        // The stream needs the connection to stay open.
        *self.session.lock().await = Some(session);
        Ok(pieces.map_ok(|piece| piece.blob).map_err(failed("snapshot")))
    }

    async fn reuse(&self, kept: &mut Option<Session>) -> Result<Session, String> {
        Ok(match kept {
            Some(session) => session.clone(),
            None => kept.insert(self.open().await?).clone(),
        })
    }

    pub(super) async fn range(&self, request: RangeRequest) -> Result<RangeResponse, String> {
        let mut kept = self.session.lock().await;
        let session = self.reuse(&mut kept).await?;
        let answer = session.client.kv().range(request).await.inspect_err(|_| *kept = None);
        Ok(answer.map_err(failed("read"))?.into_inner())
    }

    pub(super) async fn delete(&self, key: Bytes) -> Result<i64, String> {
        let mut kept = self.session.lock().await;
        let session = self.reuse(&mut kept).await?;
        let request = DeleteRangeRequest::key(key);
        let answer = session.client.kv().delete_range(request).await.inspect_err(|_| *kept = None);
        Ok(answer.map_err(failed("write"))?.into_inner().header.unwrap_or_default().revision)
    }
}

fn failed(call: &'static str) -> impl Fn(tonic::Status) -> String {
    move |status| {
        let problem = format!("a {call} of etcd has failed: {}", status.message());
        match status.code() {
            Code::PermissionDenied | Code::InvalidArgument => format!("{problem}; {CREDENTIALS}"),
            _ => problem,
        }
    }
}
