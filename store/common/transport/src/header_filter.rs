//! Passes each header block of an HTTP/2 client through [`Authorities`].
//!
//! Data stays in the reader's buffer unless a block changes or is incomplete. After malformed input, everything passes
//! unchanged, so that h2 ends the connection with the right error.

use std::borrow::Cow;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use detcd_runtime::forward_writes;
use tokio::io::{AsyncRead, ReadBuf};

use super::authority::Authorities;
use super::frames::{END_HEADERS, END_STREAM, Frame, HEADER_BYTES, PREFACE, kind};

const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;
/// The server never announces a larger frame size than this default.
const FRAME_BYTES_MAX: usize = 16_384;
/// h2 ends a connection whose header block has more than 1280 CONTINUATION frames.
const BLOCK_FRAMES_MAX: usize = 1_300;

pub(super) struct HeaderFilter<C> {
    connection: C,
    scanner: Scanner,
    /// Input that the scanner cannot judge yet.
    held: BytesMut,
    /// Output for the reader.
    ready: BytesMut,
}

#[derive(Default)]
struct Scanner {
    authorities: Authorities,
    preface_bytes: usize,
    /// The rest of a frame that passes unchanged.
    passing_bytes: usize,
    is_off: bool,
}

/// What happens to the first bytes of the input.
enum Step {
    Pass(usize),
    Replace(usize, Vec<u8>),
    Wait,
}

impl<C> HeaderFilter<C> {
    pub(super) fn new(connection: C) -> Self {
        Self {
            connection,
            scanner: Scanner::default(),
            held: BytesMut::new(),
            ready: BytesMut::new(),
        }
    }

    /// Scans new input. Returns how many of its first bytes the reader may take as they are, and keeps the rest.
    fn take(&mut self, input: &[u8]) -> usize {
        let mut passed = 0;
        let mut rest = input;
        while self.held.is_empty() && !rest.is_empty() {
            match self.scanner.step(rest) {
                Step::Pass(length) => (passed, rest) = (passed + length, &rest[length..]),
                Step::Replace(length, frames) => {
                    self.ready.extend_from_slice(&frames);
                    rest = &rest[length..];
                    break;
                }
                Step::Wait => break,
            }
        }
        self.held.extend_from_slice(rest);
        while !self.held.is_empty() {
            match self.scanner.step(&self.held) {
                Step::Pass(length) => self.ready.extend_from_slice(&self.held.split_to(length)),
                Step::Replace(length, frames) => {
                    self.held.advance(length);
                    self.ready.extend_from_slice(&frames);
                }
                Step::Wait => return passed,
            }
        }
        self.held = BytesMut::new();
        passed
    }
}

impl Scanner {
    fn step(&mut self, input: &[u8]) -> Step {
        if !self.is_off && self.preface_bytes < PREFACE.len() {
            let length = input.len().min(PREFACE.len() - self.preface_bytes);
            self.is_off = !PREFACE[self.preface_bytes..].starts_with(&input[..length]);
            self.preface_bytes += length;
            return Step::Pass(length);
        }
        if self.is_off {
            return Step::Pass(input.len());
        }
        if self.passing_bytes == 0 {
            let Some((frame, length)) = input.first_chunk().map(Frame::parse) else {
                return Step::Wait;
            };
            if frame.kind == kind::HEADERS {
                let step = self.header_block(frame, input);
                self.is_off = step.is_none();
                return step.unwrap_or(Step::Pass(input.len()));
            }
            self.passing_bytes = HEADER_BYTES + length;
        }
        let length = input.len().min(self.passing_bytes);
        self.passing_bytes -= length;
        Step::Pass(length)
    }

    /// `input` begins with the frame `first`. Returns `None` if the block is malformed.
    fn header_block(&mut self, first: Frame, input: &[u8]) -> Option<Step> {
        let (mut payload, mut continued): (&[u8], Vec<&[u8]>) = (&[], Vec::new());
        let mut end = 0;
        loop {
            let Some((frame, length)) = input[end..].first_chunk().map(Frame::parse) else {
                return Some(Step::Wait);
            };
            let fits = end == 0 || (frame.kind, frame.stream) == (kind::CONTINUATION, first.stream);
            if !fits || length > FRAME_BYTES_MAX || continued.len() > BLOCK_FRAMES_MAX {
                return None;
            }
            let Some(content) = input[end + HEADER_BYTES..].get(..length) else {
                return Some(Step::Wait);
            };
            if end == 0 {
                payload = content
            } else {
                continued.push(content)
            }
            end += HEADER_BYTES + length;
            if frame.flags & END_HEADERS != 0 {
                break;
            }
        }
        if first.flags & PADDED != 0 {
            let (padding, rest) = payload.split_first()?;
            payload = &rest[..rest.len().checked_sub(usize::from(*padding))?];
        }
        let priority_bytes = if first.flags & PRIORITY == 0 { 0 } else { PRIORITY_BYTES };
        let (priority, fragment) = payload.split_at_checked(priority_bytes)?;
        let mut block = Cow::Borrowed(fragment);
        for fragment in continued {
            block.to_mut().extend_from_slice(fragment);
        }
        Some(match self.authorities.clean(&block)? {
            Cow::Borrowed(_) => Step::Pass(end),
            Cow::Owned(block) => Step::Replace(end, frames(first, &[priority, &block].concat())),
        })
    }
}

/// Splits the payload of a HEADERS frame like `first` into frames without padding.
fn frames(first: Frame, mut payload: &[u8]) -> Vec<u8> {
    let mut frame = Frame { flags: first.flags & (END_STREAM | PRIORITY), ..first };
    let mut bytes = Vec::new();
    loop {
        let (now, later) = payload.split_at(payload.len().min(FRAME_BYTES_MAX));
        if later.is_empty() {
            frame.flags |= END_HEADERS;
        }
        bytes.extend(frame.with_payload(now));
        if later.is_empty() {
            return bytes;
        }
        (frame, payload) = (Frame { kind: kind::CONTINUATION, flags: 0, ..first }, later);
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for HeaderFilter<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        while self.ready.is_empty() {
            ready!(Pin::new(&mut self.connection).poll_read(context, buffer))?;
            let input = &buffer.filled()[before..];
            let (is_end, passed) = (input.is_empty(), self.take(input));
            buffer.set_filled(before + passed);
            if is_end || passed > 0 {
                return Poll::Ready(Ok(()));
            }
        }
        let length = self.ready.len().min(buffer.remaining());
        buffer.put_slice(&self.ready.split_to(length));
        if self.ready.is_empty() {
            self.ready = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

forward_writes!(HeaderFilter);

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use detcd_runtime::tokio::TokioRuntime;
    use http::{HeaderMap, Request};
    use openraft_rt::AsyncRuntime as _;
    use proptest::prelude::*;
    use tokio::io::{AsyncWriteExt as _, duplex};

    use super::*;

    const VALID: [&str; 2] = ["127.0.0.1:2379", "etcd.example"];
    const INVALID: [&str; 6] = [
        "",
        "#initially=[http://127.0.0.1:2379]",
        "#initially=[a:2379;b:2379]",
        "/run/etcd.sock",
        "run%2Fetcd.sock",
        "a:2379,b:2379",
    ];

    /// An HPACK encoder that refers to its table wherever it can, as Go's does.
    #[derive(Default)]
    struct Encoder {
        table: Vec<(String, String)>,
    }

    impl Encoder {
        fn header(&mut self, (name, value): (&str, &str), style: u8, out: &mut Vec<u8>) {
            let fixed = [
                (1, ":authority", ""),
                (3, ":method", "POST"),
                (6, ":scheme", "http"),
                (4, ":path", "/"),
            ];
            let dynamic =
                (62..).zip(&self.table).map(|(index, (name, value))| (index, &**name, &**value));
            let known: Vec<(usize, &str, &str)> = dynamic.chain(fixed).collect();
            if let Some((index, ..)) =
                known.iter().find(|known| (known.1, known.2) == (name, value))
            {
                return integer(0x80, 0x7f, *index, out);
            }
            let named = known.iter().find(|known| known.1 == name && style & 1 == 0);
            let (index, is_indexed) = (named.map_or(0, |known| known.0), style & 6 != 0);
            let (flags, mask) = if is_indexed { (0x40, 0x3f) } else { (0x10, 0x0f) };
            integer(flags, mask, index, out);
            for text in [name, value].into_iter().skip(usize::from(index > 0)) {
                let mut bytes = text.as_bytes().to_vec();
                if style & 8 == 0 {
                    bytes.clear();
                    httlib_huffman::encode(text.as_bytes(), &mut bytes).unwrap();
                }
                integer(if style & 8 == 0 { 0x80 } else { 0 }, 0x7f, bytes.len(), out);
                out.extend(bytes);
            }
            if is_indexed {
                self.table.insert(0, (name.to_owned(), value.to_owned()));
                while self.table.iter().map(|(a, b)| a.len() + b.len() + 32).sum::<usize>() > 4096 {
                    self.table.pop();
                }
            }
        }
    }

    fn integer(flags: u8, mask: u8, value: usize, out: &mut Vec<u8>) {
        out.push(flags | u8::try_from(value.min(mask.into())).unwrap());
        let mut rest = value.checked_sub(mask.into());
        while let Some(value) = rest {
            out.push(u8::try_from(value % 128).unwrap() | if value < 128 { 0 } else { 0x80 });
            rest = (value >= 128).then_some(value / 128);
        }
    }

    /// Depending on `style`, the frames have padding, a priority, and an early CONTINUATION.
    fn framed(stream: u32, block: &[u8], style: u8) -> Vec<u8> {
        let flags = END_STREAM | (style & (PADDED | PRIORITY));
        let (first, rest) =
            block.split_at(block.len().min(if style & 0x40 == 0 { 16_000 } else { 5 }));
        let part = |flag: u8, bytes: &'static [u8]| if flags & flag == 0 { &[] } else { bytes };
        let payload =
            [part(PADDED, &[2]), part(PRIORITY, &[0; 5]), first, part(PADDED, &[0; 2])].concat();
        let payloads: Vec<&[u8]> = [&payload[..]].into_iter().chain(rest.chunks(16_000)).collect();
        let mut bytes = Vec::new();
        for (number, payload) in payloads.iter().enumerate() {
            let (kind, flags) =
                if number == 0 { (kind::HEADERS, flags) } else { (kind::CONTINUATION, 0) };
            let end = if number + 1 == payloads.len() { END_HEADERS } else { 0 };
            bytes.extend(Frame { kind, flags: flags | end, stream }.with_payload(payload));
        }
        bytes
    }

    /// The requests that h2 finds in `frames`, which arrive in pieces of `piece_bytes`.
    fn received(frames: &[u8], count: usize, piece_bytes: usize) -> Vec<Request<()>> {
        let (mut client, server) = duplex(piece_bytes);
        let settings = Frame { kind: kind::SETTINGS, flags: 0, stream: 0 }.with_payload(&[]);
        let sending = async {
            client.write_all(&[PREFACE, &settings[..], frames].concat()).await.unwrap();
        };
        let serving = async {
            let filter = HeaderFilter::new(tokio::io::join(server, tokio::io::sink()));
            let mut connection = h2::server::handshake(filter).await.unwrap();
            let mut requests = Vec::new();
            while requests.len() < count {
                let (request, responder) = connection.accept().await.expect("a request").unwrap();
                requests.push((request, responder));
            }
            requests.into_iter().map(|(request, _)| request.map(drop)).collect()
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let both = async { tokio::join!(sending, serving).1 };
        let limited = async { TokioRuntime::timeout(Duration::from_secs(60), both).await };
        runtime.block_on(limited).expect("h2 accepts every request")
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn only_an_invalid_authority_is_removed(
            requests in prop::collection::vec(
                (0..8_usize, any::<u8>(), prop::collection::vec((0..5_usize, 0..60_usize, any::<u8>()), 0..12)),
                1..40,
            ),
            piece_bytes in prop_oneof![7..40_usize, Just(1 << 20)],
        ) {
            let (mut encoder, mut frames, mut expected) = (Encoder::default(), Vec::new(), Vec::new());
            for (stream, (authority, style, others)) in (1..).step_by(2).zip(&requests) {
                let authority = VALID.iter().chain(&INVALID).nth(*authority).unwrap();
                let (mut block, mut headers) = (Vec::new(), HeaderMap::new());
                for header in [(":method", "POST"), (":authority", authority), (":scheme", "http"), (":path", "/")] {
                    encoder.header(header, *style, &mut block);
                }
                for (name, length, style) in others {
                    let name = ["a", "b", "c", "d", "e"][*name];
                    let value = "v".repeat(if (*length, style % 8) == (59, 0) { 20_000 } else { *length % 30 });
                    encoder.header((name, &value), *style, &mut block);
                    headers.append(name, value.parse().unwrap());
                }
                frames.extend(framed(stream, &block, *style));
                expected.push((VALID.contains(authority).then(|| (*authority).to_owned()), headers));
            }
            let found: Vec<_> = received(&frames, requests.len(), piece_bytes)
                .iter()
                .map(|request| (request.uri().authority().map(ToString::to_string), request.headers().clone()))
                .collect();
            prop_assert_eq!(found, expected);
        }

        #[test]
        fn http_1_passes_unchanged(rest in prop::collection::vec(any::<u8>(), 0..200)) {
            let input = [b"POST / HTTP/1.1\r\n", &rest[..]].concat();
            prop_assert_eq!(HeaderFilter::new(()).take(&input), input.len());
        }
    }

    #[test]
    fn a_malformed_or_endless_block_is_left_to_h2() {
        let frame = |kind: u8, flags: u8, payload: &[u8]| {
            Frame { kind, flags, stream: 1 }.with_payload(payload)
        };
        let open = frame(kind::HEADERS, 0, &[]);
        for frames in [
            frame(kind::HEADERS, END_HEADERS, &[0xbe]),
            frame(kind::HEADERS, END_HEADERS, &[0x41, 0x05, b'a']),
            frame(kind::HEADERS, END_HEADERS, &[0xff; 8]),
            frame(kind::HEADERS, END_HEADERS | PADDED, &[9, 0x81]),
            frame(kind::HEADERS, END_HEADERS | PRIORITY, &[0x81]),
            frame(kind::HEADERS, 0, &[0x81; FRAME_BYTES_MAX + 1]),
            [open.clone(), frame(kind::DATA, 0, &[])].concat(),
            [open, frame(kind::CONTINUATION, 0, &[]).repeat(2 * BLOCK_FRAMES_MAX)].concat(),
        ] {
            let input = [PREFACE, &frames[..]].concat();
            assert_eq!(HeaderFilter::new(()).take(&input), input.len());
        }
    }
}
