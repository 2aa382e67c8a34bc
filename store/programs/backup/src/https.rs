//! The HTTP client for S3.

use std::path::Path;
use std::time::Duration;

use detcd_client::tls::{self, Trust};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{ClientConfigKey, ClientOptions};
use rustls::pki_types::CertificateDer;

use crate::shared_bucket::SharedBucket;

const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// Timeout for the next bytes of a response. A whole download has no timeout, because a backup can be of any size.
const READ_LIMIT: Duration = Duration::from_secs(300);

#[derive(Debug)]
pub(crate) struct Connector {
    /// The CAs of `--s3-cacert`.
    authorities: Vec<CertificateDer<'static>>,
}

impl Connector {
    pub(crate) fn new(cacert: Option<&Path>) -> Result<Self, String> {
        Ok(Self { authorities: cacert.map(authorities).transpose()?.unwrap_or_default() })
    }

    fn client(
        &self,
        allows_http: bool,
    ) -> Result<reqwest::Client, Box<dyn std::error::Error + Send + Sync>> {
        let tls = tls::config(Trust::SystemAnd(self.authorities.clone()), None)?;
        let builder = reqwest::Client::builder()
            .tls_backend_preconfigured(tls)
            .https_only(!allows_http)
            .user_agent("detcd")
            .connect_timeout(CONNECT_LIMIT)
            .read_timeout(READ_LIMIT);
        Ok(builder.build()?)
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let allows_http = options.get_config_value(&ClientConfigKey::AllowHttp);
        let client = self.client(allows_http.as_deref() == Some("true"));
        client
            .map(|client| HttpClient::new(SharedBucket(HttpClient::new(client))))
            .map_err(|source| object_store::Error::Generic { store: "S3", source })
    }
}

fn authorities(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let flag = format!("--s3-cacert: {}", path.display());
    let pem = tls::read_pem(path).map_err(|error| format!("{flag}: {error}"))?;
    let found = tls::certificates(&pem).ok().filter(|found| !found.is_empty());
    let found = found
        .ok_or_else(|| format!("{flag}: no certificate found; the file must be PEM in UTF-8"))?;
    let checked = tls::config(Trust::Only(found.clone()), None);
    checked.map(|_| found).map_err(|error| format!("{flag}: {error}"))
}
