//! Output on stdout.

use std::io::{ErrorKind, Write};

use crate::failure::Failure;

/// Receives the output of a command for stdout.
pub trait Say: FnMut(&[u8]) {}

impl<F: FnMut(&[u8])> Say for F {}

/// Writes and flushes `text`. A broken pipe gives exit code 0, because it only means that a reader such as `head`
/// has seen enough.
pub fn write(out: &mut impl Write, text: &[u8]) -> Result<(), Failure> {
    match out.write_all(text).and_then(|()| out.flush()) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Err(Failure::said()),
        Err(error) => Err(Failure::error(format!("cannot write the output: {error}"))),
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    struct Broken(ErrorKind);

    impl Write for Broken {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(self.0.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_broken_pipe_exits_with_0_and_other_write_errors_with_1() {
        let code = |kind| write(&mut Broken(kind), b"text").unwrap_err().code;
        assert_eq!(code(ErrorKind::BrokenPipe), 0);
        assert_eq!(code(ErrorKind::StorageFull), 1);
        assert_eq!(write(&mut Vec::new(), b"text"), Ok(()));
    }
}
