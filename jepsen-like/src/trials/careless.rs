//! Clients that ask a member for more than its memory or its disk can give.

use std::cell::Cell;
use std::future::pending;
use std::time::Duration;

use detcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use jepsen_like::history::Blob;
use jepsen_like::workload::Session;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use tonic::body::Body;
use tower_service::Service;

use super::bulk::{END, PREFIX};
use super::clients::{Clients, PATIENCE, eventually, put};

const PERIOD: Duration = Duration::from_secs(4);
const READS: usize = 32;
const GATEWAY_READS: usize = 8;
const WATCHES: usize = 300;
const WRITES_IN_FLIGHT: usize = 64;
/// The history holds every value, so a burst has a limit.
const WRITES_MAX: u64 = 3_000;
const WRITE_BYTES: usize = 8 << 10;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// `PREFIX` and `END` in base64.
const JSON_RANGE: &str = r#"{"key":"YnVsay8=","range_end":"YnVsazA="}"#;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Careless {
    Watches,
    Reads,
    GatewayReads,
    Writer,
}

impl Careless {
    /// The watches come first, because the workload may soon compact the bulk data's history.
    pub(crate) const ALL: [Self; 4] =
        [Self::Watches, Self::Reads, Self::GatewayReads, Self::Writer];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Watches => "unread-watches",
            Self::Reads => "unread-ranges",
            Self::GatewayReads => "unread-json-ranges",
            Self::Writer => "fast-writer",
        }
    }

    /// Returns the number of calls that the member has accepted.
    pub(super) async fn run(self, clients: &Clients, member: usize) -> Result<u64, String> {
        let (clients, (sender, result)) = (clients.clone(), oneshot::channel());
        // On the main thread, this load would delay the polite client and the links between the members.
        std::thread::spawn(move || {
            let runtime = Builder::new_current_thread().enable_all().build();
            sender.send(runtime.expect("a runtime starts").block_on(self.load(&clients, member)))
        });
        result.await.expect("a client does not panic")
    }

    async fn load(self, clients: &Clients, member: usize) -> Result<u64, String> {
        let calls = Calls { clients, member, accepted: Cell::new(0) };
        let problem = format!("member {member} accepts no call of {}", self.name());
        let load = async {
            match self {
                Self::Watches => calls.watches().await,
                Self::Reads => calls.reads().await,
                Self::GatewayReads => {
                    join_all((0..GATEWAY_READS).map(|_| calls.json())).await.pop()?
                }
                Self::Writer => calls.writes().await,
            }
        };
        let accepted = || Some(calls.accepted.get()).filter(|count| *count > 0);
        let period = async {
            if eventually(&problem, async || accepted()).await.is_ok() {
                sleep(PERIOD).await;
            }
        };
        tokio::select! {
            _ = load => {}
            // The writer ends by itself, because the history needs the outcome of each write.
            () = period, if self != Self::Writer => {}
        }
        accepted().ok_or(problem)
    }
}

struct Calls<'a> {
    clients: &'a Clients,
    member: usize,
    accepted: Cell<u64>,
}

impl Calls<'_> {
    async fn hold<T>(&self, _unread: T) -> Option<()> {
        self.accepted.update(|count| count + 1);
        pending().await
    }

    async fn watches(&self) -> Option<()> {
        let client = self.clients.unrecorded(self.member).await?;
        let watch = async |_| {
            let create = WatchCreateRequest {
                key: PREFIX.into(),
                range_end: END.into(),
                start_revision: self.clients.recorder.knowledge(|known| known.compacted) + 1,
                ..WatchCreateRequest::default()
            };
            let request = WatchRequest::from(create);
            let requests = stream::iter([request]).chain(stream::pending());
            self.hold(client.watch().watch(requests).await.ok()?).await
        };
        join_all((0..WATCHES).map(watch)).await.pop()?
    }

    /// The typed client would receive the whole response, so this function encodes the request itself.
    async fn reads(&self) -> Option<()> {
        let channel = self.clients.channel(self.member).await?;
        let address = self.clients.world.address(self.member);
        let read = async |_| {
            let request = http::Request::post(format!("http://{address}/etcdserverpb.KV/Range"))
                .header("content-type", "application/grpc")
                .header("te", "trailers")
                .body(Body::new(format!("\0\0\0\0\x0e\x0a\x05{PREFIX}\x12\x05{END}")));
            let response = channel.clone().call(request.ok()?).await.ok()?;
            // Only a refusal has its status in the headers.
            self.hold(Some(response).filter(|it| !it.headers().contains_key("grpc-status"))?).await
        };
        join_all((0..READS).map(read)).await.pop()?
    }

    async fn json(&self) -> Option<()> {
        let address = self.clients.world.address(self.member);
        let mut socket = TcpStream::connect(address).await.ok()?;
        let length = JSON_RANGE.len();
        let request = format!(
            "POST /v3/kv/range HTTP/1.1\r\nhost: {address}\r\ncontent-length: {length}\r\n\r\n{JSON_RANGE}"
        );
        socket.write_all(request.as_bytes()).await.ok()?;
        let mut status = [0; 12];
        socket.read_exact(&mut status).await.ok()?;
        self.hold((&status == b"HTTP/1.1 200").then_some(socket)?).await
    }

    async fn writes(&self) -> Option<()> {
        let Clients { world, recorder } = self.clients;
        let world = world.on_connection(self.clients.channel(self.member).await?);
        let (key, end) = (Blob::from("burst"), Instant::now() + PERIOD);
        let lane = async |_| {
            let mut session = Session::new(world.clone(), recorder);
            while self.accepted.get() < WRITES_MAX && Instant::now() < end {
                let op = recorder.new_op();
                let mut value = op.to_string().into_bytes();
                value.resize(WRITE_BYTES, b'.');
                let response =
                    session.call_as(op, self.member, put(&key, value.into()), PATIENCE).await;
                match response {
                    Some(_) => self.accepted.update(|count| count + 1),
                    None => sleep(RETRY_PAUSE).await,
                }
            }
        };
        join_all((0..WRITES_IN_FLIGHT).map(lane)).await.pop()
    }
}
