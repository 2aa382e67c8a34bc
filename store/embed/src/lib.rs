//! Starts and stops a member on tokio.
//!
//! These wrappers are not generic, so the member's code is monomorphized once here instead of in every dependent
//! binary.

use detcd_node::config::Config;
use detcd_node::node::{self, Environment, Node, StartError};
use detcd_node::runtime::tokio::TokioRuntime;
use futures_util::future::BoxFuture;

pub type Member = Node<TokioRuntime>;

/// Starts a member on the current tokio runtime.
pub fn start(
    config: Config,
    environment: Environment,
) -> BoxFuture<'static, Result<Member, StartError>> {
    node::start(config, environment)
}

/// See [`Node::stop`].
pub fn stop(node: Member) -> BoxFuture<'static, ()> {
    Box::pin(node.stop())
}
