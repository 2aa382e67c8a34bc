//! The `diff` command: compares two revisions, clusters or prefixes.

use std::cmp::Ordering;
use std::os::unix::ffi::OsStrExt as _;

use super::arguments;
use crate::cli::{Diff, Global};
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::Style;
use crate::print::changes::{Changes, Kind};
use crate::progress::Progress;
use crate::scan::Scan;
use crate::session::Session;

pub(super) async fn run(
    diff: &Diff,
    global: &Global,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let mut changes = Changes::new(arguments::is_json("diff", style)?);
    check_sides(diff)?;
    let prefix = arguments::prefix("diff", &diff.arguments)?;
    let to_prefix = diff.to_prefix.as_ref().map_or(prefix, |prefix| prefix.as_bytes());
    let session = Session::open(global).await?;
    let mut from = Scan::begin(&session, prefix, diff.from_rev).await?;
    let mut to = if diff.to_endpoints.is_empty() {
        let is_current = diff.from_rev == 0 && diff.to_rev == 0;
        Scan::begin(&session, to_prefix, if is_current { from.revision() } else { diff.to_rev })
            .await?
    } else {
        let scan = scan_other_cluster(diff, to_prefix, global).await;
        scan.map_err(|failure| failure.because("cannot read the cluster at --to-endpoints"))?
    };
    let mut progress = Progress::new("comparing");
    loop {
        progress.at(from.done + to.done, from.total.saturating_add(to.total));
        let old_name = from.peek().and_then(|kv| kv.key.get(prefix.len()..));
        let new_name = to.peek().and_then(|kv| kv.key.get(to_prefix.len()..));
        let (order, name) = match (old_name, new_name) {
            (Some(old), Some(new)) => (old.cmp(new), old.min(new)),
            (Some(old), None) => (Ordering::Less, old),
            (None, Some(new)) => (Ordering::Greater, new),
            (None, None) => break,
        };
        let key = [to_prefix, name].concat();
        let (kind, old, new) = match order {
            Ordering::Less => (Kind::Deleted, from.next().await?, None),
            Ordering::Equal => (Kind::Changed, from.next().await?, to.next().await?),
            Ordering::Greater => (Kind::Added, None, to.next().await?),
        };
        let values = [&old, &new].map(|kv| kv.as_ref().map(|kv| &kv.value[..]));
        if values[0] != values[1] {
            progress.clear();
            say(changes
                .entry(kind, &key, if diff.keys_only { [None; 2] } else { values })
                .as_bytes());
        }
    }
    drop(progress);
    let revisions = format!(" (from revision {} to {})", from.revision(), to.revision());
    say(changes.summary(&revisions).as_bytes());
    if diff.exit_code { changes.require_none() } else { Ok(()) }
}

fn check_sides(diff: &Diff) -> Result<()> {
    if !diff.to_endpoints.is_empty() {
        return Ok(());
    }
    if [&diff.to_cacert, &diff.to_cert, &diff.to_key, &diff.to_user]
        .iter()
        .any(|flag| flag.is_some())
    {
        return Err(Failure::arguments("the credentials in --to-* need --to-endpoints"));
    }
    if diff.from_rev == 0 && diff.to_rev == 0 && diff.to_prefix.is_none() {
        let text = "diff needs a second side: --from-rev, --to-rev, --to-endpoints or --to-prefix";
        return Err(Failure::arguments(text));
    }
    Ok(())
}

/// Starts a scan of the cluster at `--to-endpoints`. Uses only the credentials in the `--to-*` flags, so that the first
/// cluster's credentials are never sent to the second.
async fn scan_other_cluster(diff: &Diff, prefix: &[u8], global: &Global) -> Result<Scan> {
    let other = Global {
        endpoints: diff.to_endpoints.clone(),
        cacert: diff.to_cacert.clone(),
        cert: diff.to_cert.clone(),
        key: diff.to_key.clone(),
        insecure_skip_tls_verify: false,
        user: diff.to_user.clone().unwrap_or_default(),
        password: String::new(),
        auth_jwt_token: String::new(),
        discovery_srv: String::new(),
        ..global.clone()
    };
    Scan::begin(&Session::open_destination(&other).await?, prefix, diff.to_rev).await
}
