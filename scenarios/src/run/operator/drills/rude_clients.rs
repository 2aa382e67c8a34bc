//! The drill in which clients break the rules of HTTP/2 and gRPC.

use bytes::Bytes;
use detcd_api::etcdserverpb::PutRequest;
use detcd_node::config::Config;
use prost::Message;
use tonic::Code;

use super::{Instructor, PATIENCE, raw};
use crate::run::operator::mistakes::{Checked, require};
use crate::workload::{Connection, Protocol};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Types and flags of frames, from RFC 9113.
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PUT: &str = "/etcdserverpb.KV/Put";
const WATCH: &str = "/etcdserverpb.Watch/Watch";

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

impl Instructor {
    /// The member answers or closes the connection, and goes on serving.
    pub(super) async fn rude_clients(&mut self) -> Checked {
        let member = self.any_member();
        let start = [PREFACE, &frame(SETTINGS, 0, 0, &[])].concat();
        let pings = frame(PING, 0, 0, &[0; 8]).repeat(20);
        for (flood, reason) in [
            (&pings, "too_many_pings"),
            (&frame(SETTINGS, 0, 0, &[]).repeat(1_100), "too_many_settings"),
        ] {
            let received = self.exchange(member, &[&start, flood]).await?;
            require(received.contains(reason), || format!("a flood does not end with {reason}"))?;
        }

        // GET /version. Go's clients send the path of a Unix socket as the authority, which is not a valid one.
        let block = b"\x82\x86\x04\x08/version\x01\x09/tmp/sock";
        let (first, second) = block.split_at(self.dice.index(block.len()));
        let request =
            [frame(HEADERS, END_STREAM, 1, first), frame(CONTINUATION, END_HEADERS, 1, second)]
                .concat();
        let (first, second) = request.split_at(self.dice.index(request.len()));
        let received = self.exchange(member, &[&start, first, second, &pings]).await?;
        require(received.contains("etcdserver"), || {
            "a request in several parts gets no answer".to_owned()
        })?;

        for _ in 0..8 {
            let mut damaged = request.clone();
            // The first three bytes are a length. A larger one would make the member wait for the rest.
            damaged[3 + self.dice.index(6 + usize::from(request[2]))] = self.dice.below(256) as u8;
            self.exchange(member, &[&start, &damaged, &pings]).await?;
        }
        self.wrong_calls(member).await?;
        self.await_service(member).await
    }

    async fn wrong_calls(&self, member: usize) -> Checked {
        let channel = self.channel(member).await?;
        let connection = Connection::new(channel, Protocol::default());
        let bytes_max = match self.plan.max_request_bytes {
            0 => Config::default().max_request_bytes,
            bytes => bytes,
        };
        let put = |bytes| Bytes::from(PutRequest::new("large", vec![0; bytes]).encode_to_vec());
        let malformed = || Bytes::from_static(b"\xff");
        for (path, message, code) in [
            ("/etcdserverpb.KV/Nothing", Bytes::new(), Code::Unimplemented),
            ("/nothing.Nothing/Put", Bytes::new(), Code::Unimplemented),
            (PUT, malformed(), Code::Internal),
            (WATCH, malformed(), Code::Internal),
            (PUT, put(bytes_max + 1), Code::InvalidArgument),
            (PUT, put(bytes_max + (1 << 20)), Code::ResourceExhausted),
        ] {
            let answer = raw::call(&connection, path, None, message, PATIENCE).await;
            require(answer.as_ref().is_err_and(|status| status.code() == code), || {
                format!("a wrong call of {path} gives {answer:?} instead of {code:?}")
            })?;
        }
        let timeout = Some(("grpc-timeout", "20m"));
        let answer = raw::call(&connection, WATCH, timeout, Bytes::new(), PATIENCE).await;
        require(
            answer.as_ref().is_err_and(|status| status.code() == Code::DeadlineExceeded),
            || format!("a stream gives {answer:?} at its deadline"),
        )
    }
}
