//! Reads gRPC messages from a body.
//!
//! tonic's decoder would allocate a message before the budget has agreed, and keep that buffer until the stream ends.

use std::io::Read as _;

use bytes::Bytes;
use detcd_budget::Charge;
use flate2::read::GzDecoder;
use futures_util::{StreamExt as _, stream};
use http::HeaderMap;
use http_body_util::BodyExt as _;
use tonic::body::Body;
use tonic::{Code, Status};

use super::codec::{Messages, PREFIX_BYTES};
use super::memory::holding;

pub(super) struct Reader {
    body: Body,
    /// The rest of the last frame.
    unread: Bytes,
    bytes_max: usize,
    is_gzip: bool,
    awaits_status: bool,
}

impl Reader {
    pub(super) fn of_request(
        request: http::Request<Body>,
        bytes_max: usize,
    ) -> Result<Self, Status> {
        let is_gzip = match request.headers().get("grpc-encoding") {
            Some(name) if name == "gzip" => true,
            Some(name) if name != "identity" => {
                return Err(Status::unimplemented(format!(
                    "the compression {name:?} is not supported"
                )));
            }
            _ => false,
        };
        let body = request.into_body();
        Ok(Self { body, unread: Bytes::new(), bytes_max, is_gzip, awaits_status: false })
    }

    pub(super) fn of_response(
        response: http::Response<Body>,
        bytes_max: usize,
    ) -> Result<Self, Status> {
        let (head, body) = response.into_parts();
        let mut reader =
            Self { body, unread: Bytes::new(), bytes_max, is_gzip: false, awaits_status: true };
        reader.note_status(&head.headers)?;
        if !head.status.is_success() {
            return Err(Status::unavailable(format!("the endpoint has answered {}", head.status)));
        }
        Ok(reader)
    }

    /// `admit` gets the size of each message before the message is read. Its charge lives as long as the message.
    pub(super) fn messages<F>(self, admit: impl Fn(usize) -> F + Send + Sync + 'static) -> Messages
    where
        F: Future<Output = Result<Charge, Status>> + Send + 'static,
    {
        let next = |(mut reader, admit): (Self, _)| async move {
            Ok(reader.message(&admit).await?.map(|message| (message, (reader, admit))))
        };
        stream::try_unfold((self, admit), next).boxed()
    }

    async fn message<F>(&mut self, admit: &impl Fn(usize) -> F) -> Result<Option<Bytes>, Status>
    where
        F: Future<Output = Result<Charge, Status>>,
    {
        if !self.has_data().await? {
            return Ok(None);
        }
        let prefix = self.take(PREFIX_BYTES).await?;
        let length = u32::from_be_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]) as usize;
        if prefix[0] > u8::from(self.is_gzip) {
            return Err(Status::internal("a message has an unexpected compression flag"));
        }
        let mut charge = admit(self.checked(length)?).await?;
        let mut message = self.take(length).await?;
        if prefix[0] == 1 {
            let (mut plain, limit) = (Vec::new(), (self.bytes_max as u64).saturating_add(1));
            let read = GzDecoder::new(&message[..]).take(limit).read_to_end(&mut plain);
            read.map_err(|error| {
                Status::internal(format!("cannot decompress a message: {error}"))
            })?;
            charge.set(0);
            charge = admit(self.checked(plain.len())?).await?;
            message = plain;
        }
        charge.settle();
        Ok(Some(holding(message.into(), charge)))
    }

    fn checked(&self, length: usize) -> Result<usize, Status> {
        let limit = self.bytes_max;
        (length <= limit).then_some(length).ok_or_else(|| {
            Status::resource_exhausted(format!(
                "Error, decoded message length too large: found {length} bytes, the limit is: {limit} bytes"
            ))
        })
    }

    async fn take(&mut self, length: usize) -> Result<Vec<u8>, Status> {
        let mut taken = Vec::with_capacity(length);
        while taken.len() < length {
            if !self.has_data().await? {
                return Err(Status::internal("the stream has ended within a message"));
            }
            taken.extend_from_slice(
                &self.unread.split_to(self.unread.len().min(length - taken.len())),
            );
        }
        Ok(taken)
    }

    async fn has_data(&mut self) -> Result<bool, Status> {
        while self.unread.is_empty() {
            let Some(frame) = self.body.frame().await.transpose()? else {
                // With a source, the error counts as a lost connection.
                let lost = || Status::from_error("the member has ended the call".into());
                return if self.awaits_status { Err(lost()) } else { Ok(false) };
            };
            if let Some(trailers) = frame.trailers_ref().filter(|_| self.awaits_status) {
                self.note_status(trailers)?;
            }
            self.unread = frame.into_data().unwrap_or_default();
        }
        Ok(true)
    }

    fn note_status(&mut self, headers: &HeaderMap) -> Result<(), Status> {
        let status = Status::from_header_map(headers);
        self.awaits_status = status.is_none();
        status.filter(|status| status.code() != Code::Ok).map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use flate2::Compression;
    use flate2::read::GzEncoder;
    use futures_util::TryStreamExt as _;
    use http_body_util::StreamBody;
    use hyper::body::Frame;

    use super::*;

    /// Each byte arrives in its own frame.
    async fn read(encoding: &str, bytes: &[u8]) -> Result<Vec<Bytes>, Code> {
        let frames: Vec<_> =
            bytes.iter().map(|it| Ok::<_, Status>(Frame::data(Bytes::from(vec![*it])))).collect();
        let body = Body::new(StreamBody::new(stream::iter(frames)));
        let request =
            http::Request::builder().header("grpc-encoding", encoding).body(body).unwrap();
        let reader = Reader::of_request(request, 100).map_err(|it| it.code())?;
        reader
            .messages(|_| ready(Ok(Charge::default())))
            .try_collect()
            .await
            .map_err(|it| it.code())
    }

    fn compressed(length: usize) -> Vec<u8> {
        let mut message = vec![1, 0, 0, 0, 0];
        let plain = vec![7; length];
        message[4] = GzEncoder::new(&plain[..], Compression::fast())
            .read_to_end(&mut message)
            .unwrap() as u8;
        message
    }

    #[tokio::test]
    async fn messages_may_be_split_and_compressed() {
        assert_eq!(read("identity", b"\0\0\0\0\x02ab\0\0\0\0\0").await.unwrap(), ["ab", ""]);
        assert_eq!(read("gzip", &compressed(100)).await.unwrap(), [vec![7; 100]]);
    }

    #[tokio::test]
    async fn bad_messages_are_refused() {
        for (encoding, bytes, code) in [
            ("identity", &b"\0\0\0\0\x02a"[..], Code::Internal),
            ("identity", b"\0\xff\xff\xff\xff", Code::ResourceExhausted),
            ("identity", &compressed(1), Code::Internal),
            ("gzip", &compressed(101), Code::ResourceExhausted),
            ("snappy", b"", Code::Unimplemented),
        ] {
            assert_eq!(read(encoding, bytes).await, Err(code), "{bytes:?}");
        }
    }
}
