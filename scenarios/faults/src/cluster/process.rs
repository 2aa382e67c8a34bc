//! Runs a member on a thread of its own, so that a fault can pause or kill all its tasks at once.

use std::sync::{Arc, Mutex, mpsc};
use std::thread;

use client_faults::Upstream;
use detcd_api::Error;
use detcd_node::config::{Config, Url};
use detcd_node::grpc::{CertificateUser, Server, ServerOptions};
use detcd_node::node::{Ending, Environment};
use detcd_node::runtime::tokio::{TcpNetwork, TokioRuntime};
use detcd_node::stop::Stop;
use detcd_node::tasks::Tasks;
use detcd_node::tls::{Acceptor, MemberCredentials};
use http::{Request, Response};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tonic::Status;
use tonic::body::Body;

use super::client_port::ClientPort;
use super::links::Links;
use super::observer::Reporter;
use crate::{Result, lock};

pub(super) struct Launch {
    pub(super) config: Config,
    pub(super) environment: Environment,
    pub(super) links: Links,
    pub(super) reporter: Arc<Reporter>,
}

/// Dropping the process kills it.
pub(super) struct Process {
    pub(super) node: Arc<detcd_embed::Member>,
    pub(super) exited: Stop,
    runtime: Handle,
    kill: Mutex<Option<oneshot::Sender<()>>>,
    /// The thread is blocked while one of these senders exists.
    pauses: Mutex<Vec<mpsc::Sender<()>>>,
}

impl Process {
    pub(super) async fn start(launch: Launch) -> Result<Self> {
        let ((kill, killed), (report, started)) = (oneshot::channel(), oneshot::channel());
        let exited = Stop::default();
        let exit = exited.clone();
        thread::Builder::new().name(launch.config.name.clone()).spawn(move || {
            match Builder::new_current_thread().enable_all().build() {
                Ok(runtime) => runtime.block_on(async {
                    tokio::select! {
                        biased;
                        _ = killed => {}
                        () = launch.run(report) => {}
                    }
                }),
                Err(error) => _ = report.send(Err(error.into())),
            }
            exit.stop();
        })?;
        let (node, runtime) = started.await??;
        Ok(Self { node, exited, runtime, kill: Some(kill).into(), pauses: Mutex::default() })
    }

    pub(super) async fn kill(&self) {
        lock(&self.kill).take();
        lock(&self.pauses).clear();
        self.exited.stopped().await;
    }

    /// Returns when the thread is blocked. Each pause needs its own [`Self::resume`].
    pub(super) async fn pause(&self) {
        let ((pause, resumed), (report, blocked)) = (mpsc::channel(), oneshot::channel());
        let was_paused = {
            let mut pauses = lock(&self.pauses);
            pauses.push(pause);
            pauses.len() > 1
        };
        self.runtime.spawn(async move {
            _ = report.send(());
            resumed.recv()
        });
        if !was_paused {
            _ = blocked.await;
        }
    }

    pub(super) fn resume(&self) {
        lock(&self.pauses).pop();
    }

    pub(super) fn is_paused(&self) -> bool {
        !lock(&self.pauses).is_empty()
    }

    /// Serves clients on a free port of the loopback address, without TLS, faults and checks. Returns the URL.
    pub(super) async fn open_plain_port(&self) -> Result<String> {
        let server = Server::new(self.node.answers().handler(), ServerOptions::default());
        let listen = async move {
            server.listen(&TcpNetwork, "127.0.0.1:0", &Tasks::<TokioRuntime>::default()).await
        };
        Ok(format!("http://{}", self.runtime.spawn(listen).await??))
    }

    /// No fault hits this call, and no check sees it.
    pub(super) async fn call_as_root(&self, mut request: Request<Body>) -> Response<Body> {
        request.extensions_mut().insert(CertificateUser("root".into()));
        let answered = self.runtime.spawn(Upstream::new(self.node.answers()).send(request)).await;
        answered.unwrap_or_else(|_| Status::from(Error::Stopped).into_http())
    }
}

impl Launch {
    async fn run(self, report: oneshot::Sender<Result<(Arc<detcd_embed::Member>, Handle)>>) {
        let node = match self.serve().await {
            Ok(node) => Arc::new(node),
            Err(error) => return drop(report.send(Err(error))),
        };
        _ = report.send(Ok((node.clone(), Handle::current())));
        match node.ended().await {
            Ending::Failed(reason) => self.reporter.failed(&reason),
            Ending::Removed => self.reporter.removed.stop(),
        }
    }

    async fn serve(&self) -> Result<detcd_embed::Member> {
        let node = detcd_embed::start(self.config.clone(), self.environment.clone()).await?;
        for url in &self.config.listen_client_urls {
            let (url, mut tls) = (Url::parse(url)?, None);
            if url.is_secure() {
                let loading =
                    MemberCredentials::load::<TokioRuntime>(&self.config, &self.environment.disk);
                tls = Some(Acceptor::for_clients(loading.await?.clients));
            }
            let port = ClientPort {
                router: node.answers(),
                tls,
                ping_distance: self.config.grpc_keepalive_min_time,
                links: self.links.clone(),
                reporter: self.reporter.clone(),
            };
            port.open(&url.address()).await?;
        }
        Ok(node)
    }
}
