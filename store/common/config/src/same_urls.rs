//! Compares lists of peer URLs as etcd does: two URLs are the same if their hosts resolve to the same address.

use std::io;
use std::time::Duration;

use detcd_runtime::{Network, Runtime};

use super::Url;

/// How long a name may fail to resolve, as in etcd. The DNS record of a new pod appears late.
const RESOLUTION_LIMIT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

fn normalized(urls: &[String]) -> Vec<Url> {
    sorted(urls.iter().filter_map(|url| Url::parse(url).ok()).map(Url::normalized).collect())
}

fn sorted(mut urls: Vec<Url>) -> Vec<Url> {
    urls.sort();
    urls
}

/// Whether the lists are the same without a lookup. Their order and the spelling of IP addresses do not matter.
pub(super) fn are_equal(a: &[String], b: &[String]) -> bool {
    a.len() == b.len() && normalized(a) == normalized(b)
}

/// Whether a lookup could show that the lists are the same.
pub(super) fn may_be_same(a: &[String], b: &[String]) -> bool {
    let (a, b) = (normalized(a), normalized(b));
    let all_fit = |a: &[Url], b: &[Url]| a.iter().all(|a| b.iter().any(|b| a.may_resolve_to(b)));
    a.len() == b.len() && all_fit(&a, &b) && all_fit(&b, &a)
}

/// Returns the position of the list in `candidates` that is the same as `urls`. It looks up names only if no list is
/// equal. The error is the reason why none matches.
pub async fn find_same<R: Runtime>(
    network: &dyn Network,
    urls: &[String],
    candidates: &[&[String]],
) -> Result<usize, String> {
    if let Some(position) = candidates.iter().position(|other| are_equal(urls, other)) {
        return Ok(position);
    }
    let mut problem = "a lookup took too long".to_owned();
    let searching = async {
        loop {
            match find_resolved(network, urls, candidates).await {
                Ok(found) => return found.ok_or_else(|| "the addresses differ".to_owned()),
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                    return Err(error.to_string());
                }
                Err(error) if problem == error.to_string() => {}
                Err(error) => {
                    tracing::warn!(%error, "failed to resolve URL Host; trying again");
                    problem = error.to_string();
                }
            }
            R::sleep(RETRY_INTERVAL).await;
        }
    };
    R::timeout(RESOLUTION_LIMIT, searching).await.unwrap_or(Err(problem))
}

/// A failed lookup is an error only if no other candidate matches.
async fn find_resolved(
    network: &dyn Network,
    urls: &[String],
    candidates: &[&[String]],
) -> io::Result<Option<usize>> {
    let mut outcome = Ok(None);
    for (position, other) in candidates.iter().enumerate() {
        if !may_be_same(urls, other) {
            continue;
        }
        let own = resolved(network, urls).await?;
        match resolved(network, other).await {
            Ok(other) if other == own => return Ok(Some(position)),
            Ok(_) => {}
            Err(error) => outcome = Err(error),
        }
    }
    outcome
}

/// Replaces each host name with its first address.
async fn resolved(network: &dyn Network, urls: &[String]) -> io::Result<Vec<Url>> {
    let mut urls = normalized(urls);
    for url in urls.iter_mut().filter(|url| url.needs_lookup()) {
        let first = network.addresses_of(url.host()).await.and_then(|addresses| {
            addresses.first().copied().ok_or_else(|| io::Error::other("it has no address"))
        });
        let failed = |error: io::Error| {
            io::Error::new(error.kind(), format!("failed to resolve {url}: {error}"))
        };
        *url = url.clone().at(first.map_err(failed)?);
    }
    Ok(sorted(urls))
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;
    use detcd_testing::hosts::Hosts;

    use super::*;

    #[tokio::test]
    async fn urls_are_the_same_if_their_hosts_have_the_same_address() {
        for (a, b, is_same) in [
            ("http://unknown:1", "http://unknown:1", true),
            ("http://a:1", "http://a.example:1", true),
            ("http://a:1", "http://10.0.0.1:1", true),
            ("http://late:1", "http://10.0.0.1:1", true),
            ("http://a:1,http://b:1", "http://10.0.0.2:1,http://a.example:1", true),
            ("http://[::1]:1", "http://[0:0:0:0:0:0:0:1]:1", true),
            ("http://[::ffff:10.0.0.1]:1", "http://10.0.0.1:1", true),
            ("unix://a:1", "unix://a:1", true),
            ("unix://a:1", "unix://a.example:1", false),
            ("http://a:1", "http://b:1", false),
            ("http://a:1", "http://10.0.0.1:2", false),
            ("http://a:1", "https://10.0.0.1:1", false),
            ("http://a:1", "http://unknown:1", false),
            ("http://a:1", "http://a:1,http://a.example:1", false),
            ("http://localhost:1", "http://127.0.0.1:1", false),
        ] {
            let [a, b]: [Vec<String>; 2] =
                [a, b].map(|urls| urls.split(',').map(str::to_owned).collect());
            let found = find_same::<TokioRuntime>(&Hosts::default(), &a, &[&b]).await;
            assert_eq!(found.is_ok(), is_same, "{a:?} {b:?}: {found:?}");
        }
    }
}
