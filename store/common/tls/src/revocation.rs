//! Certificate revocation lists.

use std::collections::BTreeSet;

use rustls::pki_types::CertificateRevocationListDer;

use super::file::{File, FileError};
use crate::x509::revoked_serials;

/// The serial numbers of revoked certificates.
///
/// As in etcd, the CRL's signature and issuer are not checked, because the file comes from the operator. A strict check
/// would reject the lists of many CAs, such as kubeadm's, which lack the `cRLSign` key usage.
#[derive(Debug, Default)]
pub(super) struct Revoked(BTreeSet<Vec<u8>>);

impl Revoked {
    /// Reads revocation lists in PEM format, or a single list in DER format. etcd accepts only DER.
    pub(super) fn read(file: &File) -> Result<Self, FileError> {
        let mut serials = BTreeSet::new();
        let lists = match file.is_der() {
            true => vec![CertificateRevocationListDer::from(file.content())],
            false => file.objects("a revocation list")?,
        };
        for list in lists {
            let listed = revoked_serials(&list);
            serials.extend(listed.map_err(|_| file.error("the revocation list is malformed"))?);
        }
        Ok(Self(serials))
    }

    pub(super) fn contains(&self, serial: &[u8]) -> bool {
        self.0.contains(serial)
    }
}
