//! The control API: HTTP requests inject faults and wait for conditions.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use client_faults::Condition;
use detcd_node::grpc::{Handler, Server, ServerOptions};
use detcd_node::runtime::tokio::{TcpNetwork, TokioRuntime};
use detcd_node::tasks::Tasks;
use futures_util::FutureExt;
use http::header::{CONTENT_TYPE, HOST, ORIGIN};
use http::uri::Authority;
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep};
use tonic::body::Body;

use crate::script::{self, Step};
use crate::testbed::Targets;
use crate::{POLL, Result};

const BODY_BYTES_MAX: usize = 64 << 10;
/// The limit on steps that wait for their trigger or have not ended.
const STEPS_MAX: u32 = 1_000;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const ROUTES: &str = "use POST /v1/faults, POST /v1/wait or GET /v1/status";

type Answer<T = Value> = Result<T, (StatusCode, String)>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FaultRequest {
    step: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WaitRequest {
    condition: String,
    timeout: Option<String>,
}

#[derive(Clone)]
pub(crate) struct Control {
    targets: Targets,
    seed: u64,
    tasks: Tasks<TokioRuntime>,
    steps: Arc<Semaphore>,
    /// The first step that had no effect, although its request had succeeded.
    idle_step: Arc<OnceLock<String>>,
}

impl Control {
    pub(crate) fn new(targets: Targets, seed: u64) -> Self {
        let steps = Arc::new(Semaphore::new(STEPS_MAX as usize));
        Self { targets, seed, tasks: Tasks::default(), steps, idle_step: Arc::default() }
    }

    /// Returns the bound address.
    pub(crate) async fn listen(&self, port: u16) -> Result<String> {
        let control = self.clone();
        let handler =
            Handler::from_fn(move |it| control.clone().answer(it).map(respond).map(Ok).boxed());
        let server =
            Server::new(handler, ServerOptions { connections_max: 256, ..Default::default() });
        let bound = server.listen(&TcpNetwork, &format!("127.0.0.1:{port}"), &self.tasks).await;
        bound.map_err(|error| format!("cannot bind port {port}: {error}").into())
    }

    pub(crate) fn stop(&self) {
        self.tasks.stop().stop();
    }

    /// Waits for all steps to end, and describes one that had no effect.
    pub(crate) async fn idle_step(&self) -> Option<String> {
        drop(self.steps.acquire_many(STEPS_MAX).await);
        self.idle_step.get().cloned()
    }

    async fn answer(self, request: Request<Body>) -> Answer {
        refuse_web_pages(&request)?;
        match (request.method().as_str(), request.uri().path()) {
            ("POST", "/v1/faults") => self.inject(read(request).await?).await,
            ("POST", "/v1/wait") => self.wait(read(request).await?).await,
            ("GET", "/v1/status") => Ok(self.status()),
            (_, "/v1/faults" | "/v1/wait" | "/v1/status") => {
                Err((StatusCode::METHOD_NOT_ALLOWED, ROUTES.to_owned()))
            }
            _ => Err((StatusCode::NOT_FOUND, ROUTES.to_owned())),
        }
    }

    async fn inject(&self, FaultRequest { step }: FaultRequest) -> Answer {
        let Targets { injector, cluster, .. } = &self.targets;
        let step =
            Step::parse(1, &step, cluster.size(), self.seed).map_err(|it| invalid(it.reason))?;
        let permit = self.steps.clone().try_acquire_owned().map_err(|_| {
            (StatusCode::TOO_MANY_REQUESTS, format!("{STEPS_MAX} steps are still pending"))
        })?;
        let (report, begun) = oneshot::channel();
        let begun = begun.shared();
        let begin =
            self.targets.begin(&step).inspect(|it| _ = report.send(it.as_ref().err().cloned()));
        injector.start_clock();
        let running = self.targets.arm(&step, None, begin.boxed());
        let (is_armed, idle_step, answer) =
            (step.trigger.is_some(), self.idle_step.clone(), begun.clone());
        self.tasks.until_stop(async move {
            if let Err(reason) = running.await
                && (is_armed || answer.await == Ok(None))
            {
                idle_step.get_or_init(|| step.without_effect(&reason));
            }
            drop(permit);
        });
        if is_armed {
            return Ok(json!({ "state": "armed" }));
        }
        match begun.await.unwrap_or_else(|_| Some("the run has ended".to_owned())) {
            None => Ok(json!({ "state": "begun" })),
            Some(reason) => {
                Err((StatusCode::CONFLICT, format!("the step had no effect: {reason}")))
            }
        }
    }

    async fn wait(&self, WaitRequest { condition, timeout }: WaitRequest) -> Answer {
        let condition = script::parse(&condition, Condition::parse).map_err(invalid)?;
        let timeout = timeout.map(|text| script::parse(&text, |line| line.duration())).transpose();
        let deadline = Instant::now() + timeout.map_err(invalid)?.unwrap_or(DEFAULT_TIMEOUT);
        loop {
            match self.targets.injector.monitor(|it| it.check(&condition).map(|()| it.revision())) {
                Ok(revision) => return Ok(json!({ "revision": revision })),
                Err(state) if Instant::now() >= deadline || self.tasks.stop().is_stopped() => {
                    return Err((
                        StatusCode::CONFLICT,
                        format!("`{condition}` does not hold: {state}"),
                    ));
                }
                Err(_) => sleep(POLL).await,
            }
        }
    }

    fn status(&self) -> Value {
        let Targets { injector, cluster, .. } = &self.targets;
        let leader = cluster.leader();
        injector.monitor(|monitor| {
            let active = monitor.journal.faults().filter(|fault| fault.to.is_none());
            json!({
                "endpoints": cluster.endpoints(),
                "leader": leader,
                "faults": active.map(|fault| &fault.text).collect::<Vec<_>>(),
                "findings": ([monitor.violations(), monitor.defects()].concat()),
            })
        })
    }
}

/// A web page can make a browser call a loopback port, either directly or under the page's own host name.
fn refuse_web_pages(request: &Request<Body>) -> Answer<()> {
    let host = request.headers().get(HOST).and_then(|it| Authority::try_from(it.as_bytes()).ok());
    let host = host.as_ref().or(request.uri().authority()).map(Authority::host);
    if matches!(host, Some("127.0.0.1" | "localhost")) && !request.headers().contains_key(ORIGIN) {
        return Ok(());
    }
    Err((
        StatusCode::FORBIDDEN,
        "use the host 127.0.0.1 or localhost, and send no Origin header".to_owned(),
    ))
}

async fn read<T: DeserializeOwned>(request: Request<Body>) -> Answer<T> {
    let Ok(body) = Limited::new(request.into_body(), BODY_BYTES_MAX).collect().await else {
        return Err((
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("send a body of at most {BODY_BYTES_MAX} bytes"),
        ));
    };
    let body = body.to_bytes();
    let text = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&body);
    serde_json::from_slice(text).map_err(|error| invalid(format!("invalid JSON request: {error}")))
}

fn invalid(reason: String) -> (StatusCode, String) {
    (StatusCode::BAD_REQUEST, reason)
}

fn respond(answer: Answer) -> Response<Body> {
    let (status, body) = match answer {
        Ok(body) => (StatusCode::OK, body),
        Err((status, error)) => (status, json!({ "error": error })),
    };
    let mut response = Response::new(Body::new(format!("{body}\n")));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}
