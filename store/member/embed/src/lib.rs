#![doc = include_str!("../../../../docs/start/embedding.md")]

// These wrappers are not generic, so the member's code is compiled once here instead of in every dependent binary.

mod directory;
#[doc(hidden)]
pub mod directory_checks;

use std::sync::Arc;
use std::time::Duration;

use detcd_api::Client;
use detcd_node::grpc::{self, Channel, ChannelError, KeepAlive};
use detcd_node::node::{self, Node};
use detcd_node::observer::NoObserver;
use detcd_node::runtime::Disk;
use detcd_node::runtime::tokio::{TcpNetwork, TokioRuntime};
use detcd_node::state::LoadedIndex;
use futures_util::future::BoxFuture;

pub use detcd_node::config::{self, Config};
pub use detcd_node::node::{Ending, Environment, StartError};

pub use self::directory::{OpenError, start_in};

#[cfg(doctest)]
#[doc = include_str!("../../../../docs/start/libraries.md")]
struct Manual;

/// A running member.
pub type Member = Node<TokioRuntime>;

const PING_TIME: Duration = Duration::from_secs(60);
const KEEP_ALIVE: KeepAlive =
    KeepAlive { interval: PING_TIME, timeout: PING_TIME, while_idle: false };

/// Starts a member on the current tokio runtime.
pub fn start(
    config: Config,
    environment: Environment,
) -> BoxFuture<'static, Result<Member, StartError>> {
    node::start(config, environment)
}

/// See [`node::start_with_index`].
pub fn start_with_index(
    config: Config,
    environment: Environment,
    index: Option<LoadedIndex>,
) -> BoxFuture<'static, Result<Member, StartError>> {
    node::start_with_index(config, environment, index)
}

/// Like [`start`], with TCP and without an observer.
pub fn start_on(
    config: Config,
    disk: Arc<dyn Disk>,
) -> BoxFuture<'static, Result<Member, StartError>> {
    start(
        config,
        Environment { network: Arc::new(TcpNetwork), disk, observer: Arc::new(NoObserver) },
    )
}

/// The default settings, except that the member listens on free ports of 127.0.0.1.
pub fn on_free_ports() -> Config {
    let urls = vec!["http://127.0.0.1:0".to_owned()];
    Config { listen_client_urls: urls.clone(), listen_peer_urls: urls, ..Config::default() }
}

/// Opens one connection without TLS. The client does not reconnect.
pub async fn connect(address: &str) -> Result<Client<Channel>, ChannelError> {
    let channel = grpc::connect::<TokioRuntime>(&TcpNetwork, address, KEEP_ALIVE).await?;
    Ok(Client::new(channel, http::Uri::from_static("http://member")))
}

/// See [`Node::stop`].
pub fn stop(node: Member) -> BoxFuture<'static, ()> {
    Box::pin(node.stop())
}
