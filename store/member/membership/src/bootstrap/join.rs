//! Finds the identity of a member that joins an existing cluster.

use detcd_api::peer;
use detcd_config::{Config, InitialCluster, same_urls};
use detcd_runtime::{Network, Runtime};
use detcd_tls::Dialer;
use futures_util::future::join_all;
use openraft_rt::{AsyncRuntime, Instant};

use super::{BootstrapError, Origin, RETRY_INTERVAL, ask, others, patience};

/// Asks the other members in `--initial-cluster` for the current member list, and finds this member in the list by its
/// peer URLs. Also returns the cluster's term. This member may be a voter already, and must not vote in that term.
pub(super) async fn join<R: Runtime>(
    config: &Config,
    flags: &InitialCluster,
    dialer: &Dialer,
) -> Result<(Origin, u64), BootstrapError> {
    let request = peer::DescribeRequest { sender: 0, linearizable: true };
    let others = others(flags);
    let begin = <R as AsyncRuntime>::Instant::now();
    loop {
        let asking =
            others.iter().map(|urls| ask::describe::<R>(dialer, urls, &request, patience(config)));
        let replies: Vec<_> = join_all(asking).await;
        let confirmed = replies.iter().flatten().find(|reply| reply.confirmed);
        let one_of_two = replies.iter().flatten().find(|reply| is_one_of_two(reply));
        if let Some(reply) = confirmed.or(one_of_two) {
            if config.self_repair
                && reply.confirmed
                && let Some(member) = former_self::<R>(config, reply, dialer.network()).await
            {
                return Err(BootstrapError::AlreadyBootstrapped { member });
            }
            let found = find::<R>(flags, reply, dialer.network()).await;
            // Only the leader's reply is certain to be current, so only that one can refuse this member.
            if reply.confirmed || found.is_ok() {
                let origin =
                    Origin { cluster_id: reply.cluster_id, member_id: found?, founders: None };
                return Ok((origin, reply.term));
            }
        }
        if begin.elapsed() > config.request_timeout() {
            let problems = replies.iter().map(|reply| match reply {
                Ok(reply) => format!("member {:x} is not the leader", reply.member_id),
                Err(error) => error.to_string(),
            });
            let problems: Vec<String> = problems.collect();
            return Err(BootstrapError::NobodyAnswers(problems.join("; ")));
        }
        R::sleep(RETRY_INTERVAL).await;
    }
}

/// The started member with this member's name and peer URLs. The other members may have changed since it joined.
async fn former_self<R: Runtime>(
    config: &Config,
    reply: &peer::DescribeReply,
    network: &dyn Network,
) -> Option<u64> {
    let flags = config.cluster().ok()?;
    let own = [&flags.members.get(&flags.local)?.peer_urls[..]];
    for member in reply.members.iter().filter(|member| member.name == config.name) {
        if same_urls::find_same::<R>(network, &member.peer_urls, &own).await.is_ok() {
            return Some(member.id);
        }
    }
    None
}

/// Whether the replying member is one of two voters, of which the other has never started.
///
/// etcd counts an added member as a voter at once. So a cluster that was taken over in this state has no leader until
/// the second voter joins. The first voter is part of every quorum, so its word is enough.
fn is_one_of_two(reply: &peer::DescribeReply) -> bool {
    let voters = reply.members.iter().filter(|member| !member.is_learner);
    let mut voters: Vec<_> =
        voters.map(|member| (member.id == reply.member_id, member.name.is_empty())).collect();
    voters.sort_unstable();
    voters == [(false, true), (true, false)]
}

/// Returns the id of this member in the reply. Fails if the flags do not match the member list, or if this member has
/// started before.
async fn find<R: Runtime>(
    flags: &InitialCluster,
    reply: &peer::DescribeReply,
    network: &dyn Network,
) -> Result<u64, BootstrapError> {
    let unlike = |problem: String| BootstrapError::Unlike { members: list(reply), problem };
    if reply.members.len() != flags.members.len() {
        return Err(unlike("member count is unequal".to_owned()));
    }
    let mut local = None;
    let mut unmatched: Vec<_> = flags.members.values().collect();
    for member in &reply.members {
        let candidates: Vec<&[String]> =
            unmatched.iter().map(|named| &named.peer_urls[..]).collect();
        let found = same_urls::find_same::<R>(network, &member.peer_urls, &candidates).await;
        let position = found.map_err(|reason| {
            unlike(format!(
                "PeerURLs: no match found for existing member ({:x}, [{}]), last resolver error \
                 (no member in --initial-cluster has these URLs: {reason})",
                member.id,
                member.peer_urls.join(" ")
            ))
        })?;
        if unmatched.remove(position).id == flags.local {
            local = Some(member);
        }
    }
    let local = local.ok_or_else(|| unlike("this member is not in the member list".to_owned()))?;
    // A member gets its vote, log entries and name only after it has started. If the cluster knows any of them, this
    // member has run before and lost its data.
    if local.votes || local.has_log || !local.name.is_empty() {
        return Err(BootstrapError::AlreadyBootstrapped { member: local.id });
    }
    Ok(local.id)
}

fn list(reply: &peer::DescribeReply) -> String {
    let member = |member: &peer::MemberDescription| {
        format!("{:x}={}", member.id, member.peer_urls.join(","))
    };
    let members: Vec<String> = reply.members.iter().map(member).collect();
    format!("{{ClusterID:{:x} Members:[{}]}}", reply.cluster_id, members.join(" "))
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;

    use super::*;

    #[tokio::main(flavor = "current_thread")]
    async fn find(
        flags: &InitialCluster,
        reply: &peer::DescribeReply,
    ) -> Result<u64, BootstrapError> {
        super::find::<TokioRuntime>(flags, reply, &detcd_testing::hosts::Hosts::default()).await
    }

    fn flags() -> InitialCluster {
        let config = Config {
            name: "b".to_owned(),
            initial_cluster: "a=http://a:1,b=http://b:2,b=http://b:1".to_owned(),
            initial_advertise_peer_urls: vec!["http://b:1".to_owned(), "http://b:2".to_owned()],
            ..Config::default()
        };
        config.cluster().expect("two members")
    }

    fn reply() -> peer::DescribeReply {
        let member = |id, name: &str, urls: &[&str], votes| peer::MemberDescription {
            id,
            name: name.to_owned(),
            peer_urls: urls.iter().map(|url| (*url).to_owned()).collect(),
            votes,
            ..Default::default()
        };
        peer::DescribeReply {
            cluster_id: 7,
            members: vec![
                member(1, "a", &["http://a:1"], true),
                member(2, "", &["http://b:2", "http://b:1"], false),
            ],
            ..Default::default()
        }
    }

    #[test]
    fn a_new_member_finds_its_id_by_its_urls() {
        assert_eq!(find(&flags(), &reply()), Ok(2));
        let mut by_address = reply();
        by_address.members[0].peer_urls = vec!["http://10.0.0.1:1".to_owned()];
        by_address.members[1].peer_urls[0] = "http://10.0.0.2:2".to_owned();
        assert_eq!(find(&flags(), &by_address), Ok(2));
    }

    #[test]
    fn flags_that_do_not_agree_with_the_cluster_are_refused_in_etcds_words() {
        // The error texts are those of etcd (K3).
        let mut fewer = reply();
        fewer.members.pop();
        let error = find(&flags(), &fewer).expect_err("a member is missing").to_string();
        assert!(error.starts_with("error validating peerURLs {ClusterID:7 Members:["), "{error}");
        assert!(error.ends_with("member count is unequal"), "{error}");
        let mut moved = reply();
        moved.members[0].peer_urls = vec!["http://c:1".to_owned()];
        let error = find(&flags(), &moved).expect_err("a peer URL differs").to_string();
        let text = "PeerURLs: no match found for existing member (1, [http://c:1]), \
                    last resolver error (";
        assert!(error.contains(text), "{error}");
    }

    #[test]
    fn a_member_that_ran_before_cannot_rejoin_with_an_empty_disk() {
        let mut named = reply();
        named.members[1].name = "b".to_owned();
        let mut voting = reply();
        voting.members[1].votes = true;
        for reply in [named, voting] {
            let error = find(&flags(), &reply).expect_err("its disk is lost");
            assert_eq!(error, BootstrapError::AlreadyBootstrapped { member: 2 });
            let text = "member 2 has already been bootstrapped";
            assert!(error.to_string().starts_with(text));
        }
    }
}
