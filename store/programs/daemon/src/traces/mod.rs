//! Distributed tracing: records one span for each sampled gRPC call.

mod export;
mod otlp;

use detcd_node::observer::{EndCall, Observation, Observer};
use detcd_node::runtime::Runtime as _;
use detcd_node::runtime::tokio::TokioRuntime;
use http::HeaderMap;
use tokio::sync::mpsc;
use tonic::Code;

use self::otlp::{KeyValue, Span};

/// The capacity of the export queue. If it is full, new spans are dropped, so a slow collector
/// never delays a call.
const WAITING_SPANS_MAX: usize = 2048;
pub(crate) const SAMPLING_RATE_MAX: u64 = 1_000_000;
/// By OpenTelemetry's conventions, only these gRPC codes mark a server span as failed.
const SERVER_ERRORS: [Code; 6] = [
    Code::Unknown,
    Code::DeadlineExceeded,
    Code::Unimplemented,
    Code::Internal,
    Code::Unavailable,
    Code::DataLoss,
];

/// The values of the flags `--distributed-tracing-*`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tracing {
    pub(crate) address: String,
    pub(crate) service_name: String,
    pub(crate) instance_id: String,
    /// Sampled calls per million. For a call with a `traceparent` header, the header's sampling
    /// flag decides instead.
    pub(crate) sampling_rate: u64,
}

impl Tracing {
    pub(crate) fn start(self) -> impl Observer {
        let (spans, waiting) = mpsc::channel(WAITING_SPANS_MAX);
        let tracer = Tracer { spans, sampling_rate: self.sampling_rate };
        tokio::spawn(export::run(self, waiting));
        tracer
    }
}

struct Tracer {
    spans: mpsc::Sender<Span>,
    sampling_rate: u64,
}

impl Observer for Tracer {
    fn observe(&self, _observation: Observation) {}

    fn begin_call(&self, path: &str, headers: &HeaderMap) -> Option<EndCall> {
        let random_id = || TokioRuntime::random_u64().max(1).to_be_bytes().to_vec();
        let (trace_id, parent_span_id) = match Parent::of(headers) {
            Some(Parent { trace, span, is_sampled: true }) => {
                (trace.to_be_bytes().to_vec(), span.to_be_bytes().to_vec())
            }
            None if TokioRuntime::random_u64() % SAMPLING_RATE_MAX < self.sampling_rate => {
                ([random_id(), random_id()].concat(), Vec::new())
            }
            _ => return None,
        };
        let name = path.strip_prefix('/')?;
        let (service, method) = name.split_once('/')?;
        let attributes = [("rpc.system", "grpc"), ("rpc.service", service), ("rpc.method", method)];
        let mut span = Span {
            trace_id,
            span_id: random_id(),
            parent_span_id,
            name: name.to_owned(),
            kind: otlp::SPAN_KIND_SERVER,
            start_time_unix_nano: unix_nanos(),
            attributes: attributes.map(|(key, text)| KeyValue::text(key, text)).to_vec(),
            ..Span::default()
        };
        let spans = self.spans.clone();
        Some(Box::new(move |code| {
            span.end_time_unix_nano = unix_nanos().max(span.start_time_unix_nano);
            span.attributes.push(KeyValue::number("rpc.grpc.status_code", i32::from(code).into()));
            span.status = SERVER_ERRORS
                .contains(&code)
                .then_some(otlp::Status { code: otlp::STATUS_CODE_ERROR });
            let _ = spans.try_send(span);
        }))
    }
}

fn unix_nanos() -> u64 {
    u64::try_from(TokioRuntime::wall_clock().as_nanos()).unwrap_or(u64::MAX)
}

/// The client's span, from the W3C header `traceparent`.
struct Parent {
    trace: u128,
    span: u64,
    is_sampled: bool,
}

impl Parent {
    fn of(headers: &HeaderMap) -> Option<Self> {
        let mut parts = headers.get("traceparent")?.to_str().ok()?.split('-');
        let mut next = |digits| {
            u128::from_str_radix(parts.next().filter(|part| part.len() == digits)?, 16).ok()
        };
        let (_version, trace, span, flags) = (next(2)?, next(32)?, next(16)?, next(2)?);
        let span = u64::try_from(span).ok()?;
        (trace != 0 && span != 0).then_some(Self { trace, span, is_sampled: flags & 1 == 1 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_valid_parent_overrides_the_sampling_rate() {
        let is_sampled = |sampling_rate, parent: &str| {
            let mut headers = HeaderMap::new();
            headers.insert("traceparent", parent.parse().unwrap());
            Tracer { spans: mpsc::channel(1).0, sampling_rate }
                .begin_call("/a/b", &headers)
                .is_some()
        };
        let parent = |trace: u8, flags: u8| format!("00-{trace:032x}-{:016x}-{flags:02x}", 7);
        assert!(is_sampled(0, &parent(1, 1)));
        assert!(!is_sampled(SAMPLING_RATE_MAX, &parent(1, 0)));
        for invalid in ["", "00-1-7-01", &parent(0, 1)] {
            assert!(!is_sampled(0, invalid) && is_sampled(SAMPLING_RATE_MAX, invalid), "{invalid}");
        }
    }
}
