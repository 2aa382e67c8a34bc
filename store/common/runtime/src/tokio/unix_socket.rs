//! Listens and connects on Unix sockets.

use std::os::unix::fs::FileTypeExt as _;
use std::{fs, io};

use ::tokio::net::{UnixListener, UnixStream};
use futures_util::future::BoxFuture;

use crate::{Connection, Listener, UNIX_PREFIX};

pub(super) async fn connect(path: &str) -> io::Result<Connection> {
    Ok(Box::new(UnixStream::connect(path).await?))
}

/// Listens on `path`, replacing a stale socket file from a killed process. Fails if `path` is a socket in use or
/// another kind of file.
pub(super) async fn listen(path: &str) -> io::Result<Box<dyn Listener>> {
    let is_socket = fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket());
    let is_refusal = |error: io::Error| error.kind() == io::ErrorKind::ConnectionRefused;
    if is_socket && connect(path).await.is_err_and(is_refusal) {
        fs::remove_file(path)?;
    }
    Ok(Box::new(Bound { listener: UnixListener::bind(path)?, path: path.to_owned() }))
}

struct Bound {
    listener: UnixListener,
    path: String,
}

impl Listener for Bound {
    /// Unix socket clients have no address, so the listener's own address is returned instead.
    fn accept(&self) -> BoxFuture<'_, io::Result<(Connection, String)>> {
        Box::pin(async move {
            let (stream, _) = self.listener.accept().await?;
            Ok((Box::new(stream) as Connection, self.local_address()))
        })
    }

    fn local_address(&self) -> String {
        format!("{UNIX_PREFIX}{}", self.path)
    }
}

impl Drop for Bound {
    fn drop(&mut self) {
        // The error is ignored, because `listen` replaces a stale socket file at the next start.
        let _ = fs::remove_file(&self.path);
    }
}
