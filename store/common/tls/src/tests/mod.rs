//! Real handshakes between a server and a client in memory.

mod files;
mod handshakes;
mod matrix;
#[expect(unreachable_pub, reason = "shared with the tests of the daemon")]
mod pki;
mod rehearsal;
mod varied;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use detcd_config::{Config, TlsOptions, Url};
use detcd_runtime::tokio::TokioRuntime;
use detcd_runtime::{Connection, Disk, File, Listener, Network};
use futures_util::future::{BoxFuture, ready};
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{Accepted, Acceptor, Credentials, Dialer};

/// An in-memory disk with TLS files, keyed by path.
#[derive(Debug, Default)]
struct Files(Mutex<BTreeMap<String, Vec<u8>>>);

impl Files {
    fn write(&self, path: &str, content: impl Into<Vec<u8>>) {
        self.0.lock().unwrap().insert(path.to_owned(), content.into());
    }

    /// Writes `name.crt` and `name.key`.
    fn write_pair(&self, name: &str, issued: &pki::Issued) {
        self.write(&format!("{name}.crt"), issued.certificate.as_str());
        self.write(&format!("{name}.key"), issued.key.as_str());
    }
}

impl Disk for Files {
    fn open(&self, _: &str, _: bool) -> io::Result<Arc<dyn File>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn rename(&self, _: &str, _: &str) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn remove(&self, _: &str) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(Vec::new())
    }

    fn sync_dir(&self) -> io::Result<()> {
        Ok(())
    }

    fn read_outside(&self, path: &str) -> io::Result<Vec<u8>> {
        let content = self.0.lock().unwrap().get(path).cloned();
        content.ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

/// A network whose only connection leads to the server under test.
struct Wire(Mutex<Option<Connection>>);

impl Network for Wire {
    fn listen<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(ready(Err(io::ErrorKind::Unsupported.into())))
    }

    fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Connection>> {
        let connection = self.0.lock().unwrap().take();
        Box::pin(ready(connection.ok_or_else(|| io::ErrorKind::ConnectionRefused.into())))
    }
}

/// TLS options that use the files written by [`Files::write_pair`].
fn options(name: &str) -> TlsOptions {
    TlsOptions {
        cert_file: format!("{name}.crt"),
        key_file: format!("{name}.key"),
        trusted_ca_file: "ca.crt".to_owned(),
        ..TlsOptions::default()
    }
}

fn only_for(usage: ExtendedKeyUsagePurpose) -> impl FnOnce(&mut CertificateParams) {
    |params| params.extended_key_usages = vec![usage]
}

fn credentials(files: &Arc<Files>, config: &Config, options: &TlsOptions) -> Credentials {
    Credentials::new(files.clone(), config, options)
}

/// Connects `client` to `https://10.0.0.1:1`, which `server` serves, and exchanges one byte. Returns what the server
/// accepted, or the error of the side that refused.
async fn handshake(server: &Acceptor, client: &Credentials) -> Result<Accepted, String> {
    let (near, far) = tokio::io::duplex(1 << 16);
    let dialer = Dialer::new(Arc::new(Wire(Mutex::new(Some(Box::new(near))))), client.clone());
    let url = Url::parse("https://10.0.0.1:1").unwrap();
    let connecting = async {
        // In TLS 1.3, the client's handshake completes before the server checks the client's certificate. So read a
        // byte to find out whether the server has accepted it.
        let mut connection = dialer.connect::<TokioRuntime>(&url).await?;
        connection.read_u8().await
    };
    let accepting = async {
        let mut accepted = server.accept::<TokioRuntime>(Box::new(far), "10.0.0.2:1").await?;
        accepted.connection.write_u8(7).await?;
        accepted.connection.flush().await?;
        Ok::<_, io::Error>(accepted)
    };
    match tokio::join!(accepting, connecting) {
        (Ok(accepted), Ok(byte)) => {
            assert_eq!(byte, 7);
            Ok(accepted)
        }
        (Err(server), Err(client)) => Err(format!("server: {server}; client: {client}")),
        (Err(server), Ok(_)) => panic!("the client has data of a server that refused it: {server}"),
        (Ok(_), Err(client)) => Err(format!("client: {client}")),
    }
}
