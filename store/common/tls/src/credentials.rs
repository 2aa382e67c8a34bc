//! Loads the certificates for client or peer connections, and reloads them when their files change.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};

use detcd_config::{Config, TlsOptions};
use detcd_runtime::{Disk, Runtime};

use super::file::FileError;
use super::rustls_configs::{self, Files, RustlsConfigs};

/// The current certificates for either client or peer connections. Clones share them.
#[derive(Debug, Clone)]
pub struct Credentials {
    inner: Arc<Mutex<Arc<Inner>>>,
}

#[derive(Debug)]
struct Inner {
    disk: Arc<dyn Disk>,
    config: Config,
    options: TlsOptions,
    /// Whether these options are also used for outgoing connections.
    dials: bool,
    /// The most recently built rustls configurations; `None` until the files are first read.
    latest: Mutex<Option<Arc<RustlsConfigs>>>,
    /// Locked while the files are read.
    source: Mutex<Source>,
}

#[derive(Debug, Default)]
struct Source {
    /// The file contents from which the latest configurations were built.
    files: Option<Files>,
    /// The error that prevents the current files from being used, if any.
    problem: Option<FileError>,
}

impl Credentials {
    /// `options` is either the client or the peer TLS options of `config`. The files are read at the first handshake,
    /// or by [`Credentials::check`].
    pub fn new(disk: Arc<dyn Disk>, config: &Config, options: &TlsOptions) -> Self {
        // Only the peer options are used for outgoing connections. If the client and peer options are equal, `options`
        // could be either, so treat it as the peer options.
        let dials = *options != config.client_tls || *options == config.peer_tls;
        let (config, options) = (config.clone(), options.clone());
        let (latest, source) = (Mutex::default(), Mutex::default());
        let inner = Inner { disk, config, options, dials, latest, source };
        Self { inner: Arc::new(Mutex::new(Arc::new(inner))) }
    }

    /// Fails if the certificates cannot be used.
    pub async fn check<R: Runtime>(&self) -> Result<(), FileError> {
        self.current::<R>().await.map(|_| ())
    }

    pub(super) fn replace(&self, new: &Self) {
        let new = lock(&new.inner).clone();
        *lock(&self.inner) = new;
    }

    /// Reads the files again, and returns the certificates for a handshake. Fails only if the files were never valid.
    pub(super) async fn current<R: Runtime>(&self) -> Result<Arc<RustlsConfigs>, FileError> {
        let inner = lock(&self.inner).clone();
        R::blocking(move || inner.refresh::<R>()).await
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Inner {
    /// Reloads the files. Keeps the previous certificates if a file is missing or invalid, or if certificate and key do
    /// not match, as in the middle of a rotation. A changed revocation list takes effect even if the previous
    /// certificates are kept.
    fn refresh<R: Runtime>(&self) -> Result<Arc<RustlsConfigs>, FileError> {
        let previous = lock(&self.latest).clone();
        let mut source = match (self.source.try_lock(), previous) {
            (Ok(source), _) => source,
            (Err(TryLockError::Poisoned(poisoned)), _) => poisoned.into_inner(),
            // Another handshake is reading the files. Use the previous certificates instead of waiting, so that a
            // hanging file system blocks only that one handshake.
            (Err(TryLockError::WouldBlock), Some(previous)) => return Ok(previous),
            (Err(TryLockError::WouldBlock), None) => lock(&self.source),
        };
        let previous = lock(&self.latest).clone();
        let built = Files::read(&*self.disk, &self.options, self.dials).and_then(|files| {
            if source.files.as_ref() == Some(&files) {
                return Ok(None);
            }
            let set = rustls_configs::build::<R>(&self.config, &self.options, &files)?;
            Ok(Some((files, Arc::new(set))))
        });
        match (built, previous) {
            (Ok(Some((files, set))), previous) => {
                if previous.is_some() {
                    let certificate = &self.options.cert_file;
                    tracing::info!(certificate, "loaded changed certificates");
                }
                *source = Source { files: Some(files), problem: None };
                *lock(&self.latest) = Some(set.clone());
                Ok(set)
            }
            (Ok(None), Some(previous)) => {
                source.problem = None;
                Ok(previous)
            }
            (Err(problem), Some(previous)) => {
                if source.problem.as_ref() != Some(&problem) {
                    tracing::error!("{problem}; the previous certificates stay in use");
                }
                source.problem = Some(problem);
                let Some(old) = &source.files else { return Ok(previous) };
                let kept = old.with_current_list(&*self.disk, &self.options);
                if kept == *old {
                    return Ok(previous);
                }
                let Ok(set) = rustls_configs::build::<R>(&self.config, &self.options, &kept) else {
                    return Ok(previous);
                };
                if kept != *old {
                    let list = &self.options.crl_file;
                    tracing::info!(list, "loaded the changed revocation list");
                }
                let set = Arc::new(set);
                source.files = Some(kept);
                *lock(&self.latest) = Some(set.clone());
                Ok(set)
            }
            (Err(problem), None) => Err(problem),
            (Ok(None), None) => unreachable!("unchanged files were loaded before"),
        }
    }
}
