//! Counts the gRPC messages in an HTTP body. A message may be split across frames.

/// Size of the prefix before each gRPC message: a compression flag and the message length.
pub(super) const PREFIX_BYTES: usize = 5;

#[derive(Debug, Default)]
pub(super) struct Messages {
    /// How many bytes of the current prefix have been read.
    prefix: usize,
    /// The message length, decoded from the current prefix.
    length: u32,
    /// Number of bytes of the current message that are still to come.
    rest: usize,
}

impl Messages {
    /// Consumes a chunk of the body. Returns the number of messages whose prefix ends in this chunk, and the number of
    /// payload bytes in it.
    pub(super) fn add(&mut self, mut data: &[u8]) -> (u64, u64) {
        let (mut count, mut bytes) = (0, 0);
        while let Some((first, others)) = data.split_first() {
            if self.rest > 0 {
                let part = self.rest.min(data.len());
                self.rest -= part;
                bytes += part as u64;
                data = &data[part..];
                continue;
            }
            // The first byte of the prefix is the compression flag.
            self.length = if self.prefix == 0 { 0 } else { self.length << 8 | u32::from(*first) };
            self.prefix += 1;
            if self.prefix == PREFIX_BYTES {
                self.prefix = 0;
                self.rest = usize::try_from(self.length).unwrap_or(usize::MAX);
                count += 1;
            }
            data = others;
        }
        (count, bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_counted_whatever_frames_they_come_in() {
        let mut body = vec![0, 0, 0, 0, 0];
        body.extend([1, 0, 0, 1, 2]);
        body.extend([0xff; 258]);
        body.extend([0, 0, 0, 0, 1, 7]);
        for frame_bytes in [1, 2, 5, 100, body.len()] {
            let mut messages = Messages::default();
            let counts = body.chunks(frame_bytes).map(|frame| messages.add(frame));
            let sum = counts.fold((0, 0), |sum, count| (sum.0 + count.0, sum.1 + count.1));
            assert_eq!(sum, (3, 259), "frames of {frame_bytes}");
        }
    }
}
