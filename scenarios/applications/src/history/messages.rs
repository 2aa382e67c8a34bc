//! Shows the gRPC messages of a call to an observer, without changing or delaying them.

use std::sync::{Arc, Mutex, PoisonError};

use detcd_client::OnResponse;
use http::{HeaderMap, Request};
use http_body_util::BodyExt;
use tonic::body::Body;
use tonic::{Code, Status};

/// A message begins with a compression flag and its length in four bytes.
const PREFIX_BYTES: usize = 5;

pub(super) trait Observer: Send + 'static {
    fn sent(&mut self, message: &[u8]);
    fn received(&mut self, message: &[u8]);
    fn failed(&mut self, status: &Status);
}

pub(super) fn may_be_compressed(request: &HeaderMap) -> bool {
    request.contains_key("grpc-encoding") || request.contains_key("grpc-accept-encoding")
}

pub(super) fn observe(
    request: Request<Body>,
    observer: impl Observer,
) -> (Request<Body>, OnResponse) {
    let observer = SharedObserver(Arc::new(Mutex::new(observer)));
    let request = request.map(|body| observer.clone().tap(body, |it, message| it.sent(message)));
    let on_response: OnResponse = Box::new(move |response| {
        observer.see_status(response.headers());
        response.map(|body| observer.tap(body, |it, message| it.received(message)))
    });
    (request, on_response)
}

#[derive(Clone)]
struct SharedObserver(Arc<Mutex<dyn Observer>>);

impl SharedObserver {
    fn tap(self, body: Body, see: fn(&mut dyn Observer, &[u8])) -> Body {
        let (mut splitter, on_error) = (Splitter::default(), self.clone());
        let body = body.map_err(move |status| {
            on_error.with(|observer| observer.failed(&status));
            status
        });
        Body::new(body.map_frame(move |frame| {
            if let Some(data) = frame.data_ref() {
                splitter.push(data, |message| self.with(|observer| see(observer, message)));
            } else if let Some(trailers) = frame.trailers_ref() {
                self.see_status(trailers);
            }
            frame
        }))
    }

    fn see_status(&self, headers: &HeaderMap) {
        if let Some(status) = Status::from_header_map(headers).filter(|it| it.code() != Code::Ok) {
            self.with(|observer| observer.failed(&status));
        }
    }

    fn with(&self, tell: impl FnOnce(&mut dyn Observer)) {
        tell(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
    }
}

/// Splits the bytes of a body into messages.
#[derive(Default)]
struct Splitter {
    incomplete: Vec<u8>,
}

impl Splitter {
    fn push(&mut self, data: &[u8], mut see: impl FnMut(&[u8])) {
        self.incomplete.extend_from_slice(data);
        let mut rest = &self.incomplete[..];
        while let Some(([_, length @ ..], after)) = rest.split_first_chunk::<PREFIX_BYTES>()
            && let Some((message, after)) =
                after.split_at_checked(u32::from_be_bytes(*length) as usize)
        {
            see(message);
            rest = after;
        }
        let used = self.incomplete.len() - rest.len();
        self.incomplete.drain(..used);
    }
}

#[cfg(test)]
mod tests {
    use super::Splitter;

    #[test]
    fn messages_do_not_depend_on_the_size_of_the_frames() {
        let body = b"\0\0\0\0\x02ab\0\0\0\0\0\0\0\0\0\x03cde\0\0\0\0\x09f";
        for size in 1..=body.len() {
            let (mut splitter, mut seen) = (Splitter::default(), Vec::new());
            for frame in body.chunks(size) {
                splitter.push(frame, |message| seen.push(message.to_vec()));
            }
            assert_eq!(seen, [&b"ab"[..], b"", b"cde"], "frames of {size} bytes");
        }
    }
}
