//! Finds HTTP/2 frame headers in the data that one side of a connection sends.
//!
//! The reader stores at most one incomplete header, and of the payloads only error codes.

use h2::Reason;

/// The first bytes of an HTTP/2 connection.
pub(super) const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
pub(super) const HEADER_BYTES: usize = 9;

/// HTTP/2 frame types.
pub(super) mod kind {
    pub(crate) const DATA: u8 = 0x0;
    pub(crate) const HEADERS: u8 = 0x1;
    pub(crate) const RST_STREAM: u8 = 0x3;
    pub(crate) const SETTINGS: u8 = 0x4;
    pub(crate) const PUSH_PROMISE: u8 = 0x5;
    pub(crate) const PING: u8 = 0x6;
    pub(crate) const GOAWAY: u8 = 0x7;
    pub(crate) const CONTINUATION: u8 = 0x9;
}

/// Marks the acknowledgement of a PING or SETTINGS frame.
pub(super) const ACK: u8 = 0x1;
/// Marks the last frame of a header block. No other frame may come between the frames of a header block (RFC 9113,
/// 6.10).
pub(super) const END_HEADERS: u8 = 0x4;
/// Marks the last frame that one side sends on a stream.
pub(super) const END_STREAM: u8 = 0x1;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Frame {
    pub(super) kind: u8,
    pub(super) flags: u8,
    pub(super) stream: u32,
}

impl Frame {
    /// Returns the frame and the length of its payload.
    pub(super) fn parse(header: &[u8; HEADER_BYTES]) -> (Self, usize) {
        let [l0, l1, l2, kind, flags, s0, s1, s2, s3] = *header;
        let stream = u32::from_be_bytes([s0, s1, s2, s3]) & (u32::MAX >> 1);
        (Self { kind, flags, stream }, u32::from_be_bytes([0, l0, l1, l2]) as usize)
    }

    /// The payload must be shorter than 16 MiB.
    pub(super) fn with_payload(self, payload: &[u8]) -> Vec<u8> {
        let [.., l0, l1, l2] = payload.len().to_be_bytes();
        [&[l0, l1, l2, self.kind, self.flags][..], &self.stream.to_be_bytes(), payload].concat()
    }
}

/// An incremental parser for frame headers. Its input may be split at any byte.
#[derive(Debug, Default)]
pub(super) struct Frames {
    header: [u8; HEADER_BYTES],
    header_bytes: usize,
    content_bytes: usize,
    /// Whether a header block continues in the next frame.
    in_headers: bool,
    /// How many bytes of this payload remain up to the end of its error code, and the last four of those before.
    code_bytes: usize,
    code: u32,
    /// The type and error code of the latest frame that blamed the other side for a protocol violation.
    violation: Option<(u8, Reason)>,
}

impl Frames {
    /// Processes data and calls `found` for each completed frame header.
    pub(super) fn pass(&mut self, mut bytes: &[u8], mut found: impl FnMut(Frame)) {
        while !bytes.is_empty() {
            let taken = self.rest_bytes().min(bytes.len());
            let (now, later) = bytes.split_at(taken);
            bytes = later;
            if self.content_bytes > 0 {
                self.content_bytes -= taken;
                if self.code_bytes > 0 {
                    self.read_code(now);
                }
                continue;
            }
            self.header[self.header_bytes..self.header_bytes + taken].copy_from_slice(now);
            self.header_bytes += taken;
            if self.header_bytes == HEADER_BYTES {
                let (Frame { kind, flags, stream }, length) = Frame::parse(&self.header);
                (self.header_bytes, self.content_bytes) = (0, length);
                self.code_bytes = match kind {
                    kind::RST_STREAM => 4,
                    kind::GOAWAY => 8,
                    _ => 0,
                };
                let has_headers =
                    matches!(kind, kind::HEADERS | kind::PUSH_PROMISE | kind::CONTINUATION);
                self.in_headers = has_headers && flags & END_HEADERS == 0;
                found(Frame { kind, flags, stream });
            }
        }
    }

    fn read_code(&mut self, payload: &[u8]) {
        const VIOLATIONS: [Reason; 5] = [
            Reason::PROTOCOL_ERROR,
            Reason::FLOW_CONTROL_ERROR,
            Reason::FRAME_SIZE_ERROR,
            Reason::COMPRESSION_ERROR,
            Reason::ENHANCE_YOUR_CALM,
        ];
        for byte in payload.iter().take(self.code_bytes) {
            self.code = self.code << 8 | u32::from(*byte);
            self.code_bytes -= 1;
        }
        if self.code_bytes == 0 && VIOLATIONS.contains(&self.code.into()) {
            self.violation = Some((Frame::parse(&self.header).0.kind, self.code.into()));
        }
    }

    pub(super) fn take_violation(&mut self) -> Option<(u8, Reason)> {
        self.violation.take()
    }

    /// Whether a frame or a header block is incomplete.
    pub(super) fn is_inside(&self) -> bool {
        self.header_bytes > 0 || self.content_bytes > 0 || self.in_headers
    }

    /// Bytes remaining in the payload or frame header that is being read.
    pub(super) fn rest_bytes(&self) -> usize {
        if self.content_bytes > 0 { self.content_bytes } else { HEADER_BYTES - self.header_bytes }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn bytes(frame: Frame, content: usize) -> Vec<u8> {
        frame.with_payload(&vec![7; content])
    }

    proptest! {
        #[test]
        fn frames_are_found_wherever_the_input_is_split(
            frames in prop::collection::vec((any::<u8>(), any::<u8>(), 0..1_u32 << 31, 0..40_usize), 0..8),
            cut in 1..30_usize,
        ) {
            let frames: Vec<(Frame, usize)> = frames
                .into_iter()
                .map(|(kind, flags, stream, content)| (Frame { kind, flags, stream }, content))
                .collect();
            let sent: Vec<u8> =
                frames.iter().flat_map(|(frame, content)| bytes(*frame, *content)).collect();
            let (mut reader, mut found) = (Frames::default(), Vec::new());
            for piece in sent.chunks(cut) {
                reader.pass(piece, |frame| found.push(frame));
            }
            let expected: Vec<Frame> = frames.iter().map(|(frame, _)| *frame).collect();
            prop_assert_eq!(found, expected);
            prop_assert!(reader.header_bytes == 0 && reader.content_bytes == 0);
        }
    }

    #[test]
    fn only_protocol_violations_are_reported() {
        for (kind, payload, expected) in [
            (kind::RST_STREAM, &[0, 0, 0, 1][..], Some(Reason::PROTOCOL_ERROR)),
            (kind::RST_STREAM, &[0, 0, 0, 8], None),
            (kind::GOAWAY, &[0, 0, 0, 1, 0, 0, 0, 9, 0, 0, 0, 1], Some(Reason::COMPRESSION_ERROR)),
            (kind::GOAWAY, &[0, 0, 0, 1, 0, 0, 0, 0], None),
            (kind::DATA, &[0, 0, 0, 1], None),
        ] {
            let mut reader = Frames::default();
            for piece in (Frame { kind, flags: 0, stream: 1 }).with_payload(payload).chunks(2) {
                reader.pass(piece, |_| {});
            }
            assert_eq!(reader.take_violation(), expected.map(|reason| (kind, reason)));
        }
    }

    #[test]
    fn a_header_block_ends_with_the_end_headers_flag() {
        let inside = |frames: &[(u8, u8)]| {
            let mut reader = Frames::default();
            for (kind, flags) in frames {
                reader.pass(&bytes(Frame { kind: *kind, flags: *flags, stream: 1 }, 2), |_| {});
            }
            reader.is_inside()
        };
        let headers = (kind::HEADERS, END_STREAM);
        assert!(inside(&[headers]));
        assert!(inside(&[headers, (kind::CONTINUATION, 0)]));
        assert!(!inside(&[headers, (kind::CONTINUATION, END_HEADERS)]));
        assert!(!inside(&[(kind::HEADERS, END_HEADERS)]));
        assert!(!inside(&[(kind::DATA, 0)]));
    }

    #[test]
    fn a_frame_is_incomplete_until_its_last_byte() {
        let sent = bytes(Frame { kind: kind::DATA, flags: 0, stream: 1 }, 3);
        let mut reader = Frames::default();
        for byte in &sent[..sent.len() - 1] {
            reader.pass(&[*byte], |_| {});
            assert!(reader.is_inside());
        }
        assert_eq!(reader.rest_bytes(), 1);
        reader.pass(&sent[sent.len() - 1..], |_| {});
        assert!(!reader.is_inside());
    }
}
