//! Creates certificates for `--auto-tls` and `--peer-auto-tls`, in the same files as etcd.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::{Duration, SystemTime};

use detcd_node::config::{Config, TlsOptions, Url};
use detcd_node::tls::certified_key;
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair, KeyUsagePurpose};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// For each side (client, peer) with `auto_tls`, points `config` at a self-signed certificate. Generates it first if it
/// is missing or unusable.
pub(crate) fn provide(config: &mut Config, data_dir: &Path, years: u32) -> Result<(), String> {
    let Config { client_tls, peer_tls, listen_client_urls, listen_peer_urls, .. } = config;
    for (kind, tls, urls) in
        [("client", client_tls, listen_client_urls), ("peer", peer_tls, listen_peer_urls)]
    {
        if tls.auto_tls {
            let directory = data_dir.join("fixtures").join(kind);
            let provided = provide_in(&directory, tls, urls, years);
            provided.map_err(|problem| {
                format!("cannot create a certificate in {}: {problem}", directory.display())
            })?;
        }
    }
    Ok(())
}

pub(crate) fn provide_in(
    directory: &Path,
    tls: &mut TlsOptions,
    urls: &[String],
    years: u32,
) -> Result<(), String> {
    let (certificate, key) = (directory.join("cert.pem"), directory.join("key.pem"));
    if !is_usable(&read(&certificate)?, &read(&key)?) {
        let (certificate_text, key_text) =
            create(urls, years).map_err(|error| error.to_string())?;
        // The old key is removed first, and the new key is written last. After a crash in between, there is no key, and
        // the next start creates a new pair.
        fs::create_dir_all(directory)
            .and_then(|()| remove(&key))
            .and_then(|()| write(&certificate, &certificate_text, 0o644))
            .and_then(|()| write(&key, &key_text, 0o600))
            .map_err(|error| error.to_string())?;
        tracing::warn!(certificate = %certificate.display(), years, "created a certificate");
    }
    tls.cert_file = certificate.to_string_lossy().into_owned();
    tls.key_file = key.to_string_lossy().into_owned();
    Ok(())
}

/// Returns nothing if the file is missing.
fn read(path: &Path) -> Result<Vec<u8>, String> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        content => content.map_err(|error| format!("{}: {error}", path.display())),
    }
}

fn is_usable(certificate: &[u8], key: &[u8]) -> bool {
    let chain = CertificateDer::pem_slice_iter(certificate).map_while(Result::ok).collect();
    PrivateKeyDer::from_pem_slice(key).is_ok_and(|key| certified_key(chain, &key).is_ok())
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn write(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let file = OpenOptions::new().write(true).create(true).truncate(true).mode(mode).open(path);
    let mut file = file?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

/// Returns a certificate for the hosts of the URLs, and its key.
fn create(urls: &[String], years: u32) -> Result<(String, String), rcgen::Error> {
    let hosts = urls.iter().filter_map(|url| Url::parse(url).ok());
    let hosts: Vec<String> = hosts.map(|url| url.host().to_owned()).collect();
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, "etcd");
    let now = SystemTime::now();
    params.not_before = now.into();
    params.not_after = (now + years * YEAR).into();
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate()?;
    Ok((params.self_signed(&key)?.pem(), key.serialize_pem()))
}
