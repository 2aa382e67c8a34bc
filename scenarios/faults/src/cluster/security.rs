//! The certificates and the user of a cluster.

use std::fs;
use std::path::Path;

use client_faults::Upstream;
use detcd_api::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthUserAddRequest, AuthUserGrantRoleRequest,
};
use detcd_node::config::TlsOptions;
use detcd_node::runtime::Runtime;
use detcd_node::runtime::tokio::TokioRuntime;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair,
    KeyUsagePurpose,
};

use crate::{Result, Variables};

const ROOT: &str = "root";

/// Writes a CA and its certificates to `folder`, and adds the client's files to `variables`.
pub(super) fn certify(
    folder: &Path,
    is_mutual: bool,
    variables: &mut Variables,
) -> Result<TlsOptions> {
    let write = |name: &str, text: String| -> Result<String> {
        let path = folder.join(name);
        fs::write(&path, text)?;
        Ok(path.display().to_string())
    };
    let mut authority = subject("detcd-faults CA", &[])?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate()?)?;
    let issue = |name: &str| -> Result<(String, String)> {
        let key = KeyPair::generate()?;
        let signed = subject(name, &["127.0.0.1", "localhost"])?.signed_by(&key, &authority)?;
        Ok((
            write(&format!("{name}.pem"), signed.pem())?,
            write(&format!("{name}-key.pem"), key.serialize_pem())?,
        ))
    };

    let (ca_file, (cert_file, key_file)) = (write("ca.pem", authority.pem())?, issue("server")?);
    let mut options = TlsOptions { cert_file, key_file, ..TlsOptions::default() };
    variables.extend([("ETCD_CACERT", ca_file.clone()), ("ETCDCTL_CACERT", ca_file.clone())]);
    if is_mutual {
        let (cert, key) = issue("client")?;
        variables.extend([("ETCD_CERT", cert.clone()), ("ETCDCTL_CERT", cert)]);
        variables.extend([("ETCD_KEY", key.clone()), ("ETCDCTL_KEY", key)]);
        (options.client_cert_auth, options.trusted_ca_file) = (true, ca_file);
    }
    Ok(options)
}

/// Lets members with `https` in their peer URLs talk to each other. No client can notice their certificate.
pub(crate) fn certify_peers(folder: &Path) -> Result<TlsOptions> {
    let file = folder.join("peers.pem");
    if !file.exists() {
        let key = KeyPair::generate()?;
        fs::write(&file, subject("peers", &[])?.self_signed(&key)?.pem() + &key.serialize_pem())?;
    }
    let file = file.display().to_string();
    Ok(TlsOptions {
        cert_file: file.clone(),
        key_file: file,
        auto_tls: true,
        ..TlsOptions::default()
    })
}

/// The subject has no common name, because a member would take that for a user.
fn subject(organization: &str, hosts: &[&str]) -> Result<CertificateParams> {
    let mut params =
        CertificateParams::new(hosts.iter().map(|it| it.to_string()).collect::<Vec<_>>())?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, organization);
    // Python 3.13 requires this extension.
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

pub(super) async fn enable_auth(admin: &Upstream, variables: &mut Variables) -> Result {
    let (mut auth, password) = (admin.client().auth(), format!("{:x}", TokioRuntime::random_u64()));
    auth.user_add(AuthUserAddRequest::new(ROOT, &password)).await?;
    auth.role_add(AuthRoleAddRequest { name: ROOT.into() }).await?;
    auth.user_grant_role(AuthUserGrantRoleRequest { user: ROOT.into(), role: ROOT.into() }).await?;
    auth.auth_enable(AuthEnableRequest {}).await?;
    variables.insert("ETCDCTL_USER", format!("{ROOT}:{password}"));
    variables.extend([("ETCD_USERNAME", ROOT.to_owned()), ("ETCD_PASSWORD", password)]);
    Ok(())
}
