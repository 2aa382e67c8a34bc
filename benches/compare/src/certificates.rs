//! Creates the keys and certificates of a cluster.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::client::Resumption;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ClientConfig, RootCertStore};

use crate::failure::Result;

pub(crate) type ClientTls = Arc<ClientConfig>;

pub(crate) const HOST: &str = "127.0.0.1";

/// Writes P-256 certificates to `folder`. Returns the members' flags and the clients' configuration.
pub(crate) fn mutual_tls(folder: &Path) -> Result<(Vec<String>, ClientTls)> {
    let mut authority = subject("authority")?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let new_key = || KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256);
    let authority = CertifiedIssuer::self_signed(authority, new_key()?)?;
    let (member_key, client_key) = (new_key()?, new_key()?);
    let member = subject("member")?.signed_by(&member_key, &authority)?;
    let client = subject("client")?.signed_by(&client_key, &authority)?;

    let mut flags = vec!["--client-cert-auth".into(), "--peer-client-cert-auth".into()];
    for (name, pem) in [
        ("trusted-ca-file", authority.pem()),
        ("cert-file", member.pem()),
        ("key-file", member_key.serialize_pem()),
    ] {
        let path = folder.join(name);
        fs::write(&path, pem)?;
        flags.extend(["", "peer-"].map(|side| format!("--{side}{name}={}", path.display())));
    }

    let mut roots = RootCertStore::empty();
    roots.add(authority.der().clone())?;
    let key = PrivateKeyDer::Pkcs8(client_key.serialize_der().into());
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(vec![client.der().clone()], key)?;
    config.alpn_protocols = vec![b"h2".into()];
    // A resumed session would skip the check of the certificates.
    config.resumption = Resumption::disabled();
    Ok((flags, Arc::new(config)))
}

fn subject(name: &str) -> Result<CertificateParams> {
    let mut params = CertificateParams::new([HOST.to_owned()])?;
    params.distinguished_name.push(DnType::CommonName, name);
    Ok(params)
}

/// Writes an RSA key of 2,048 bits to `folder`, and returns the flag that signs tokens with it.
pub(crate) fn rs256_flag(folder: &Path) -> Result<String> {
    let path = folder.join("token.key");
    fs::write(&path, KeyPair::generate_for(&rcgen::PKCS_RSA_SHA256)?.serialize_pem())?;
    Ok(format!("--auth-token=jwt,priv-key={},sign-method=RS256,ttl=24h", path.display()))
}
