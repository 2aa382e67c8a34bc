//! Accepts the clients of a member, and passes their calls through the faults and the checks.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use client_faults::{Ends, Upstream};
use detcd_node::api::ApiRouter;
use detcd_node::grpc::{Server, ServerOptions};
use detcd_node::runtime::tokio::{TcpNetwork, TokioRuntime};
use detcd_node::runtime::{Listener, Network, Runtime};
use detcd_node::tasks::Tasks;
use detcd_node::tls::Acceptor;
use tokio::time::sleep;

use super::links::{CLIENTS, Links};
use super::network::Backlog;
use super::observer::Reporter;
use super::owners::Owners;
use crate::{PROGRAM, Result};

/// A child of a parallel run holds a closed listener between `fork` and `exec`.
const BIND_ATTEMPTS: u32 = 100;
const PAUSE: Duration = Duration::from_millis(10);

pub(super) struct ClientPort {
    pub(super) router: ApiRouter<TokioRuntime>,
    pub(super) tls: Option<Acceptor>,
    pub(super) ping_distance: Duration,
    pub(super) links: Links,
    pub(super) reporter: Arc<Reporter>,
}

impl ClientPort {
    /// The port stays open as long as the current runtime.
    pub(super) async fn open(self, address: &str) -> Result {
        let mut attempts = 1;
        loop {
            match TcpNetwork.listen(address).await {
                Ok(listener) => {
                    tokio::spawn(self.accept(listener));
                    return Ok(());
                }
                Err(error) if attempts == BIND_ATTEMPTS => {
                    return Err(format!("cannot listen on {address}: {error}").into());
                }
                Err(_) => attempts += 1,
            }
            sleep(PAUSE).await;
        }
    }

    /// Each client process gets its own server, because a handler cannot tell which connection sent a request.
    async fn accept(self, listener: Box<dyn Listener>) {
        let (address, tasks) = (listener.local_address(), Tasks::<TokioRuntime>::default());
        let (mut owners, mut backlogs) = (Owners::default(), BTreeMap::new());
        loop {
            let Ok((connection, client)) = listener.accept().await else {
                sleep(PAUSE).await;
                continue;
            };
            // The search can take milliseconds, which would pause the member.
            let server = address.clone();
            let search = TokioRuntime::blocking(move || (owners.find(&client, &server), owners));
            let process;
            (process, owners) = search.await;
            if let Entry::Vacant(place) = backlogs.entry(process) {
                let (sender, backlog) = Backlog::new(&address);
                let listening = self.server(process).listen(&backlog, &address, &tasks).await;
                listening.expect("a backlog always listens");
                place.insert(sender);
            }
            let connection = self.links.gate(self.reporter.member, CLIENTS, connection);
            _ = backlogs[&process].send(connection).await;
        }
    }

    fn server(&self, process: u32) -> Server {
        let (injector, member) = (self.reporter.injector.clone(), self.reporter.member);
        let (ends, upstream) =
            (Ends { client: PROGRAM, member }, Upstream::new(self.router.clone()));
        let router =
            self.router.with_relay(move |call| injector.relay_from(process, ends, call, &upstream));
        let options =
            ServerOptions { ping_distance: Some(self.ping_distance), ..Default::default() };
        let plain = Server::new(router.handler(), options);
        self.tls.clone().map_or(plain.clone(), |tls| plain.secured(tls).allowing_pings())
    }
}
