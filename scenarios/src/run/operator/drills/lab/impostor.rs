//! A process that listens on a killed member's ports, and sends forged responses.

use std::sync::Arc;

use bytes::Bytes;
use detcd_node::grpc::{Handler, Server, ServerOptions, Verbatim};
use detcd_node::tasks::Tasks;
use futures_util::future::{Ready, pending, ready};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use prost_reflect::{DynamicMessage, MethodDescriptor};
use sim::SimRuntime;
use tonic::server::{Grpc, StreamingService};
use tonic::{Request, Response, Status, Streaming};

use super::Lab;
use crate::workload::methods::{self, METHODS, PEER_METHODS};

/// Forges the encoded responses to one request.
type Respond = Arc<dyn Fn(&MethodDescriptor, &DynamicMessage) -> Vec<Vec<u8>> + Send + Sync>;

struct Call {
    method: &'static MethodDescriptor,
    respond: Respond,
}

impl StreamingService<Bytes> for Call {
    type Response = Bytes;
    type ResponseStream = BoxStream<'static, Result<Bytes, Status>>;
    type Future = Ready<Result<Response<Self::ResponseStream>, Status>>;

    fn call(&mut self, requests: Request<Streaming<Bytes>>) -> Self::Future {
        let (method, respond) = (self.method, self.respond.clone());
        let responses =
            requests.into_inner().filter_map(|it| ready(it.ok())).flat_map(move |request| {
                let request = DynamicMessage::decode(method.input(), request);
                let responses = respond(method, &request.expect("callers send valid requests"));
                stream::iter(responses.into_iter().map(|response| Ok(response.into())))
            });
        let count = if method.is_server_streaming() { usize::MAX } else { 1 };
        ready(Ok(Response::new(responses.take(count).boxed())))
    }
}

fn handler(respond: Respond) -> Handler {
    Handler::from_fn(move |request| {
        let path = request.uri().path();
        let method = METHODS.iter().chain(&*PEER_METHODS).find(|it| methods::grpc_path(it) == path);
        let Some(method) = method else {
            // Like a member of an earlier release, an impostor has no further services.
            return ready(Ok(Status::unimplemented(path).into_http())).boxed();
        };
        let call = Call { method, respond: respond.clone() };
        async move { Ok(Grpc::new(Verbatim).streaming(call, request).await) }.boxed()
    })
}

impl Lab {
    /// Kills the founder `member`, and starts an impostor on its machine.
    pub(super) fn impersonate(
        &self,
        member: usize,
        respond: impl Fn(&MethodDescriptor, &DynamicMessage) -> Vec<Vec<u8>> + Send + Sync + 'static,
    ) {
        let cluster = &self.members.cluster;
        cluster.observed().tolerate_violations();
        cluster.kill(member);
        let config = cluster.founder_config(member);
        let urls = [config.listen_peer_urls, config.listen_client_urls].concat();
        let handler = handler(Arc::new(respond));
        cluster.host(member).start(move |around| {
            let (server, urls) =
                (Server::new(handler.clone(), ServerOptions::default()), urls.clone());
            async move {
                let tasks = Tasks::default();
                for address in urls.iter().map(|url| url.trim_start_matches("http://")) {
                    let listening = server.listen::<SimRuntime>(&around.network, address, &tasks);
                    listening.await.expect("the killed member's ports are free");
                }
                pending::<()>().await;
            }
        });
    }
}
