//! Parses `--initial-cluster`, and derives the member ids and the cluster id from it.

use std::collections::BTreeMap;

use detcd_runtime::{Network, Runtime};
use sha1::{Digest, Sha1};

use super::{ClusterState, Config, same_urls};

/// A member listed in `--initial-cluster`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootstrapMember {
    /// Derived from the member's peer URLs and the cluster token.
    pub id: u64,
    pub name: String,
    /// The member's peer URLs in sorted order.
    pub peer_urls: Vec<String>,
}

/// The cluster that `--initial-cluster` describes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InitialCluster {
    /// Derived from the members' ids.
    pub id: u64,
    /// The id of this member.
    pub local: u64,
    pub members: BTreeMap<u64, BootstrapMember>,
}

impl InitialCluster {
    pub(super) fn new(config: &Config) -> Result<Self, String> {
        let by_name = peer_urls_by_name(config)?;
        let Some(mine) = by_name.get(&config.name) else {
            return Err(format!(
                "couldn't find local name \"{name}\" in the initial cluster configuration: \
                 --initial-cluster names {known}; set --name to one of them",
                name = config.name,
                known = by_name.keys().cloned().collect::<Vec<_>>().join(", "),
            ));
        };
        if is_founder(config) && !same_urls::may_be_same(&advertised(config), mine) {
            return Err(mismatch(config, mine));
        }
        let local = member_id(mine, &config.initial_cluster_token);
        let count = by_name.len();
        let members: BTreeMap<_, _> = by_name
            .into_iter()
            .map(|(name, peer_urls)| {
                let id = member_id(&peer_urls, &config.initial_cluster_token);
                (id, BootstrapMember { id, name, peer_urls })
            })
            .collect();
        if members.len() != count {
            return Err("--initial-cluster names two members with the same peer URLs".to_owned());
        }
        Ok(Self { id: cluster_id(members.keys().copied()), local, members })
    }
}

/// A joining member's URLs are those in `--initial-cluster`, whatever it advertises.
fn is_founder(config: &Config) -> bool {
    config.initial_cluster_state == ClusterState::New
}

fn advertised(config: &Config) -> Vec<String> {
    let mut advertised: Vec<String> =
        config.initial_advertise_peer_urls.iter().map(|url| as_in_go(url)).collect();
    advertised.sort();
    advertised.dedup();
    advertised
}

/// The spelling from which etcd derives ids.
fn as_in_go(url: &str) -> String {
    let (scheme, rest) = url.trim().split_once(':').unwrap_or((url, ""));
    format!("{}:{rest}", scheme.to_ascii_lowercase())
}

fn mismatch(config: &Config, mine: &[String]) -> String {
    let advertised = advertised(config);
    if let Some(missing) = mine.iter().find(|url| !advertised.contains(url)) {
        return format!(
            "--initial-cluster has {missing} but missing from --initial-advertise-peer-urls={}",
            advertised.join(",")
        );
    }
    let extra: Vec<String> = advertised.into_iter().filter(|url| !mine.contains(url)).collect();
    format!(
        "--initial-advertise-peer-urls has {} but missing from --initial-cluster={}={}",
        extra.join(","),
        config.name,
        mine.join(",")
    )
}

pub(super) async fn check_advertised<R: Runtime>(
    config: &Config,
    network: &dyn Network,
) -> Result<(), String> {
    let cluster = config.cluster()?;
    let mine: &[String] = &cluster.members[&cluster.local].peer_urls;
    if is_founder(config) {
        let found = same_urls::find_same::<R>(network, &advertised(config), &[mine]).await;
        found.map_err(|reason| format!("{} ({reason})", mismatch(config, mine)))?;
    }
    Ok(())
}

/// The peer URLs of every member in `--initial-cluster` except this member; empty if the flag is invalid.
pub(super) fn others(config: &Config) -> Vec<Vec<String>> {
    let mut by_name = peer_urls_by_name(config).unwrap_or_default();
    by_name.remove(&config.name);
    by_name.into_values().collect()
}

/// Returns the sorted peer URLs of each member name in `--initial-cluster`.
fn peer_urls_by_name(config: &Config) -> Result<BTreeMap<String, Vec<String>>, String> {
    let mut by_name: BTreeMap<String, Vec<String>> = BTreeMap::new();
    if config.initial_cluster.is_empty() {
        by_name.insert(config.name.clone(), advertised(config));
    }
    for pair in config.initial_cluster.split(',').filter(|pair| !pair.trim().is_empty()) {
        let (name, url) = pair
            .trim()
            .split_once('=')
            .ok_or_else(|| format!("--initial-cluster: \"{pair}\" is not name=url"))?;
        super::Url::parse(url).map_err(|error| format!("--initial-cluster: {error}"))?;
        by_name.entry(name.to_owned()).or_default().push(as_in_go(url));
    }
    let mut urls: Vec<&String> = by_name.values().flatten().collect();
    urls.sort();
    if let Some(twice) = urls.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(format!("--initial-cluster has duplicated url {}", twice[0]));
    }
    for urls in by_name.values_mut() {
        urls.sort();
        urls.dedup();
    }
    Ok(by_name)
}

/// The id of a founding member: the first eight bytes of the SHA-1 of its sorted peer URLs and the cluster token.
pub fn member_id(sorted_peer_urls: &[String], token: &str) -> u64 {
    let mut sha = Sha1::new();
    for url in sorted_peer_urls {
        sha.update(url.as_bytes());
    }
    sha.update(token.as_bytes());
    first_eight(sha)
}

/// The id of a member that is added to a running cluster. As in etcd, the Unix time in seconds replaces the cluster
/// token.
pub fn added_member_id(sorted_peer_urls: &[String], unix_seconds: u64) -> u64 {
    member_id(sorted_peer_urls, &unix_seconds.to_string())
}

/// The id of a cluster: the first eight bytes of the SHA-1 of its members' ids in ascending order.
pub fn cluster_id(sorted_member_ids: impl IntoIterator<Item = u64>) -> u64 {
    let mut sha = Sha1::new();
    for id in sorted_member_ids {
        sha.update(id.to_be_bytes());
    }
    first_eight(sha)
}

fn first_eight(sha: Sha1) -> u64 {
    let digest = sha.finalize();
    let (head, _) = digest.split_first_chunk::<8>().expect("a SHA-1 has twenty bytes");
    u64::from_be_bytes(*head)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCAL: &str = "http://localhost:2380";

    fn member(name: &str, initial_cluster: &str, advertised: &[&str]) -> Config {
        Config {
            name: name.to_owned(),
            initial_cluster: initial_cluster.to_owned(),
            initial_advertise_peer_urls: advertised.iter().map(|url| (*url).to_owned()).collect(),
            ..Config::default()
        }
    }

    #[test]
    fn a_default_member_has_etcds_ids() {
        let cluster = Config::default().cluster().expect("the defaults are a cluster");
        assert_eq!(format!("{:x}", cluster.local), "8e9e05c52164694d");
        assert_eq!(format!("{:x}", cluster.id), "cdf818194e3a8c32");
    }

    #[test]
    fn a_member_added_at_run_time_has_etcds_id() {
        // etcd 3.6.14 and 3.7.1 gave these ids to two added members (G64).
        let urls = ["http://localhost:9".to_owned()];
        assert_eq!(added_member_id(&urls, 1_795_217_258), 5_571_312_646_146_247_727);
        assert_eq!(added_member_id(&urls, 1_795_217_181), 8_411_258_872_962_328_694);
    }

    #[test]
    fn other_members_are_listed_even_if_the_flag_omits_this_member() {
        let named = |initial_cluster| member("c", initial_cluster, &[LOCAL]).others();
        let others = [["http://a:1".to_owned()], ["http://b:1".to_owned()]];
        assert_eq!(named("a=http://a:1,c=http://c:1,b=http://b:1"), others);
        assert_eq!(named("a=http://a:1,b=http://b:1"), others);
        assert!(named("").is_empty());
        assert!(named("b").is_empty());
    }

    #[test]
    fn members_of_the_procfile_have_etcds_ids() {
        let all = "infra1=http://127.0.0.1:12380,infra2=http://127.0.0.1:22380,\
                   infra3=http://127.0.0.1:32380";
        let mut config = member("infra1", all, &["http://127.0.0.1:12380"]);
        config.initial_cluster_token = "etcd-cluster-1".to_owned();
        let cluster = config.cluster().expect("three members");
        let ids: Vec<String> = cluster.members.keys().map(|id| format!("{id:x}")).collect();
        assert_eq!(ids, ["8211f1d0f64f3269", "91bc3c398fb3c146", "fd422379fda50e48"]);
        assert_eq!(format!("{:x}", cluster.id), "ef37ad9dc622a7c4");
    }

    #[test]
    fn a_name_that_is_not_in_the_cluster_is_refused_with_etcds_text() {
        let config = member("yd-ops-etcd-node1", "etcd-node1=http://10.126.1.1:2380", &[LOCAL]);
        let error = config.cluster().expect_err("the name is not in --initial-cluster");
        assert!(error.starts_with(
            "couldn't find local name \"yd-ops-etcd-node1\" in the initial cluster configuration"
        ));
        assert!(error.contains("etcd-node1"));
    }

    #[test]
    fn advertised_peer_urls_must_match_the_initial_cluster() {
        let config = member("default", "default=http://127.0.0.1:2380", &[LOCAL]);
        let error = config.cluster().expect_err("the URLs differ");
        assert!(error.contains("missing from --initial-advertise-peer-urls"), "{error}");
    }

    #[tokio::test]
    async fn only_a_founder_must_advertise_the_address_of_its_urls() {
        for (advertised, initial_cluster_state, is_accepted) in [
            ("http://10.0.0.1:1", ClusterState::New, true),
            ("http://a.example:1", ClusterState::New, true),
            ("http://b:1", ClusterState::New, false),
            ("http://localhost:2380", ClusterState::Existing, true),
        ] {
            let mut config = member("default", "default=http://a:1", &[advertised]);
            config.initial_cluster_state = initial_cluster_state;
            let hosts = detcd_testing::hosts::Hosts::default();
            let checked =
                check_advertised::<detcd_runtime::tokio::TokioRuntime>(&config, &hosts).await;
            assert_eq!(checked.is_ok(), is_accepted, "{advertised}: {checked:?}");
            let id = member_id(&["http://a:1".to_owned()], &config.initial_cluster_token);
            assert_eq!(config.cluster().map(|cluster| cluster.local), Ok(id));
        }
    }

    #[test]
    fn a_name_may_have_several_urls() {
        let all = "default=http://localhost:2380,default=http://localhost:2381,b=http://b:1";
        let config = member("default", all, &["http://localhost:2381", LOCAL]);
        let cluster = config.cluster().expect("a cluster of two");
        assert_eq!(cluster.members.len(), 2);
        assert_eq!(cluster.members[&cluster.local].peer_urls.len(), 2);
    }
}
