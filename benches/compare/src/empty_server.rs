//! Serves puts and ranges with detcd's transport and without a store. Its CPU time is the least that detcd could need.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, value_parser};
use detcd_api::etcdserverpb::{PutRequest, PutResponse, RangeRequest, RangeResponse};
use detcd_runtime::tasks::Tasks;
use detcd_runtime::tokio::{TcpNetwork, TokioRuntime};
use detcd_transport::{Handler, MessageLimits, Methods, Server, ServerOptions};
use futures_util::future::BoxFuture;
use tonic::{Request, Response, Status};

use crate::certificates::HOST;
use crate::failure::Result;

const LIMITS: MessageLimits = MessageLimits { request: 2 << 20, response: 2 << 20 };

/// Answers puts and ranges on the loopback address with empty responses, to measure the cost of the transport.
#[derive(Args, Debug)]
#[non_exhaustive]
pub struct EmptyServer {
    /// The port; 0 for a free one.
    #[arg(long, default_value_t = 0)]
    port: u16,
    /// Seconds after which the server stops, up to 86400.
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u64).range(1..=86_400))]
    seconds: u64,
}

impl EmptyServer {
    pub fn run(&self, print: &dyn Fn(&str)) -> Result<()> {
        tokio::runtime::Runtime::new()?.block_on(async {
            let tasks = Tasks::default();
            let address = listen(self.port, &tasks).await?;
            print(&format!("--endpoints {address} --pids {}\n", std::process::id()));
            tokio::time::sleep(Duration::from_secs(self.seconds)).await;
            Ok(())
        })
    }
}

pub(crate) async fn listen(port: u16, tasks: &Tasks<TokioRuntime>) -> Result<String> {
    let service = &Arc::new(());
    let methods = Methods::default().unary("Put", service, empty::<PutRequest, PutResponse>).unary(
        "Range",
        service,
        empty::<RangeRequest, RangeResponse>,
    );
    let handler = Handler::from_fn(move |request| methods.answer(request, LIMITS));
    let (server, address) =
        (Server::new(handler, ServerOptions::default()), format!("{HOST}:{port}"));
    let listening = server.listen(&TcpNetwork, &address, tasks).await;
    Ok(listening.map_err(|error| format!("{address}: {error}"))?)
}

fn empty<I, O: Default + Send + 'static>(
    (): &(),
    _: Request<I>,
) -> BoxFuture<'_, Result<Response<O>, Status>> {
    Box::pin(ready(Ok(Response::new(O::default()))))
}
