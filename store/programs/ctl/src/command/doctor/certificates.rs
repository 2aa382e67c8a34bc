//! Finds certificates that expire soon.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use rustls::pki_types::CertificateDer;

use super::facts::Facts;
use super::report::Check;
use crate::cli::Global;
use crate::failure::Result;
use crate::print::readable::counted;
use crate::survey::{MemberView, Survey};
use crate::tls;
use crate::transport::Transport;

const DAY_SECONDS: f64 = 86_400.0;
const WARN_DAYS: f64 = 30.0;
const FAIL_DAYS: f64 = 7.0;

pub(super) struct Expiry {
    /// A URL or a file.
    pub(super) source: String,
    /// When the certificate expires, in seconds since the Unix epoch, or why it could not be read.
    pub(super) end: Result<f64, String>,
}

pub(super) async fn collect(
    survey: &Survey,
    members: &[MemberView],
    global: &Global,
) -> Result<Vec<Expiry>> {
    let mut urls: BTreeSet<&String> = global.endpoints.iter().collect();
    for MemberView { member, .. } in members {
        urls.extend(&member.peer_ur_ls);
        match survey.links.get(&member.id) {
            Some(link) => urls.extend([&link.endpoint]),
            None => urls.extend(&member.client_ur_ls),
        }
    }
    urls.retain(|url| survey.transport.uses_tls(url));
    // Skip verification, so that expired certificates and those signed by the peer CA can be read too. This is safe,
    // because no request is sent after the handshake.
    let transport = &Transport::new(&Global { insecure_skip_tls_verify: true, ..global.clone() })?;
    let served = urls.into_iter().map(|url| async move {
        let end = transport.certificates(url).await.and_then(|chain| end(&chain, f64::min));
        Expiry { source: url.clone(), end }
    });
    let mut all = join_all(served).await;
    if let Some(file) = &global.cert {
        all.push(Expiry { source: file.clone(), end: end(&tls::certificates(file)?, f64::min) });
    }
    // Use the latest expiry in the CA file, because after a rotation the file may still contain the old CA.
    if let Some(file) = &global.cacert {
        all.push(Expiry { source: file.clone(), end: end(&tls::certificates(file)?, f64::max) });
    }
    Ok(all)
}

fn end(certificates: &[CertificateDer<'_>], pick: fn(f64, f64) -> f64) -> Result<f64, String> {
    let ends = certificates.iter().filter_map(|der| detcd_tls::expiry(der));
    ends.map(|end| end.as_secs_f64()).reduce(pick).ok_or_else(|| "it is malformed".to_owned())
}

pub(super) fn check(facts: &Facts) -> Check {
    let (mut check, mut fewest) = (Check::new("certificates"), f64::MAX);
    if facts.certificates.is_empty() {
        check.skip("no URL uses TLS");
    }
    let advice = "Issue a new certificate and replace the files. Members load their own \
                  certificates without a restart.";
    let days = |days: f64| counted(days.abs() as usize, "day");
    for Expiry { source, end } in &facts.certificates {
        match end.as_ref().map(|end| (end - facts.now) / DAY_SECONDS) {
            Err(reason) => check.skip(format!("no certificate from {source}: {reason}")),
            Ok(left @ ..0.0) => check.fail(format!("{source}: expired {} ago", days(left)), advice),
            Ok(left @ ..FAIL_DAYS) => check.fail(format!("{source}: {} left", days(left)), advice),
            Ok(left @ ..WARN_DAYS) => check.warn(format!("{source}: {} left", days(left)), advice),
            Ok(left) => fewest = fewest.min(left),
        }
    }
    check.or_ok(format!("all are valid for at least {}", days(fewest)))
}
