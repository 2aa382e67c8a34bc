//! The servers of the tests, and channels to them.

use std::future::pending;
use std::time::Duration;

use axum::Router;
use detcd_api::Client;
use detcd_runtime::tasks::Tasks;
use detcd_transport::{Channel, Handler, KeepAlive, Server, ServerOptions, connect};
use openraft_rt::AsyncRuntime;
use sim::{ClientHost, ClusterConfig, Host, SimRuntime, Surroundings, World, run, run_client};

pub(crate) type R = SimRuntime;

pub(crate) const SECOND: Duration = Duration::from_secs(1);

/// Runs `test` on a client's machine, once a member serves at 10.0.0.1.
pub(crate) fn with_member<F>(test: impl FnOnce(ClientHost) -> F + Send + 'static) -> F::Output
where
    F: Future<Output: Send> + Send + 'static,
{
    run_client(1, ClusterConfig::with_members(1), async move |_, client| {
        R::sleep(5 * SECOND).await;
        test(client).await
    })
}

/// Runs `test` on a client's machine, once `router` is served at `server:2379`.
pub(crate) fn with_router<F>(seed: u64, router: Router, options: ServerOptions, test: fn(Host) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    run(seed, move || async move {
        let world = World::default();
        let (server, client) = (world.host("server", "10.0.0.1"), world.host("client", "10.0.0.2"));
        server.start(move |around| serve(around, router.clone(), options, pending()));
        R::sleep(SECOND).await;
        client.spawn(test(client.clone())).await.expect("the task completes");
    });
}

/// Serves `router` on port 2379, and shuts down the connections gracefully when `stop` completes. Never returns.
pub(crate) async fn serve(
    around: Surroundings,
    router: Router,
    options: ServerOptions,
    stop: impl Future<Output = ()>,
) {
    let (server, tasks) = (Server::new(Handler::new(router), options), Tasks::<R>::default());
    server.listen::<R>(&around.network, "0.0.0.0:2379", &tasks).await.expect("the port is free");
    stop.await;
    tasks.stop().stop();
    pending().await
}

pub(crate) async fn channel(host: &Host, keep_alive: KeepAlive) -> Channel {
    connect::<R>(&host.network(), "server:2379", keep_alive).await.expect("it listens")
}

pub(crate) fn api(channel: &Channel) -> Client<Channel> {
    Client::new(channel.clone(), http::Uri::from_static("http://server"))
}
