//! Checks that a member without data may bootstrap the cluster. This is allowed if the cluster does not exist yet, or
//! if this member has never started in it.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use detcd_api::peer;
use detcd_config::{Config, InitialCluster, Url};
use detcd_runtime::Runtime;
use detcd_tls::Dialer;
use futures_util::future::join_all;
use openraft_rt::Instant;

use super::{BootstrapError, NO_QUORUM_ADVICE, RETRY_INTERVAL, ask, others, patience};

/// How long a founder listens for former peers. They call about once per heartbeat interval, and begin two intervals
/// after the last message.
///
/// A founder that `is_alone` has no other founder to ask, so it waits for that call to arrive. A call from another
/// machine may be slow. A single member should start within an election timeout, so the wait is shorter.
pub fn listening_time(config: &Config, is_alone: bool) -> Duration {
    let heartbeat = Duration::from_millis(config.heartbeat_interval_ms);
    let mut urls = config.initial_advertise_peer_urls.iter().chain(&config.listen_peer_urls);
    match (is_alone, urls.all(|url| Url::parse(url).is_ok_and(|url| url.is_local()))) {
        (false, _) => heartbeat * 3,
        (true, true) => heartbeat * 7 / 2,
        (true, false) => config.election_timeout() * 9 / 10,
    }
}

/// Queries the other members until it is certain that this member may vote although its log is empty. Returns the
/// highest term that they report. This member must not vote in that term or an earlier one, because it may already have
/// done so and then lost its disk.
pub async fn confirm_new<R: Runtime>(
    config: &Config,
    flags: &InitialCluster,
    dialer: &Dialer,
) -> Result<u64, BootstrapError> {
    confirm_new_unless_called::<R>(config, flags, dialer, || None).await
}

/// Like [`confirm_new`]. `stranger` returns a member that has called this one although it is no founder. Such a call
/// proves that the cluster exists, so only its leader can let this member start.
pub async fn confirm_new_unless_called<R: Runtime>(
    config: &Config,
    flags: &InitialCluster,
    dialer: &Dialer,
    stranger: impl Fn() -> Option<u64>,
) -> Result<u64, BootstrapError> {
    let request = peer::DescribeRequest { sender: flags.local, linearizable: true };
    let mut others = others(flags);
    // A reply from an earlier attempt that showed that the cluster is already running. It is carried over, because it
    // stays true even if its sender becomes unreachable.
    let mut proof = None;
    let mut logged = None;
    let (begin, mut has_advised) = (R::Instant::now(), false);
    loop {
        let asking =
            others.iter().map(|urls| ask::describe::<R>(dialer, urls, &request, patience(config)));
        let answers = join_all(asking).await;
        let is_starting = |it: &io::Error| it.kind() == io::ErrorKind::ResourceBusy;
        let starting = answers.iter().filter(|it| it.as_ref().is_err_and(is_starting)).count();
        let mut replies: Vec<peer::DescribeReply> = answers.into_iter().flatten().collect();
        let answered = replies.len();
        if proof.is_none()
            && let Some(member_id) = stranger()
        {
            tracing::warn!(
                "remote-peer-id" = format!("{member_id:x}"),
                "a member that is not in --initial-cluster has called, so the cluster already exists"
            );
            // The only founder has certainly run before.
            if flags.members.len() == 1 {
                return Err(BootstrapError::AlreadyBootstrapped { member: flags.local });
            }
            let (cluster_id, established) = (flags.id, true);
            proof = Some(peer::DescribeReply {
                cluster_id,
                member_id,
                established,
                ..Default::default()
            });
        }
        replies.extend(proof);
        // A member that is starting has data. Only that data can tell whether the cluster exists.
        let has_leader = replies.iter().any(|it| it.cluster_id == flags.id && it.confirmed);
        if judge(flags, &replies)? && (starting == 0 || has_leader) {
            let own = replies.iter().filter(|reply| reply.cluster_id == flags.id);
            return Ok(own.map(|reply| reply.term).max().unwrap_or(0));
        }
        others.truncate(flags.members.len() - 1);
        learn(flags, &replies, &mut others);
        if logged.replace((answered, starting)) != Some((answered, starting)) {
            tracing::info!(
                answered,
                starting,
                of = others.len(),
                "waiting for a quorum of --initial-cluster, or for the leader if the cluster already exists"
            );
        }
        proof = replies.into_iter().find(|reply| reply.cluster_id == flags.id && reply.established);
        if (proof.is_some() || starting > 0)
            && begin.elapsed() > config.request_timeout()
            && !std::mem::replace(&mut has_advised, true)
        {
            tracing::warn!(
                "this member has no data, and its cluster has no leader; {NO_QUORUM_ADVICE}"
            );
        }
        R::sleep(RETRY_INTERVAL).await;
    }
}

/// Adds the cluster's current members to the list of members to query. The leader may have joined later and so be
/// missing from `--initial-cluster`.
fn learn(flags: &InitialCluster, replies: &[peer::DescribeReply], others: &mut Vec<Vec<String>>) {
    for reply in replies.iter().filter(|reply| reply.cluster_id == flags.id && reply.established) {
        for member in reply.members.iter().filter(|member| member.id != flags.local) {
            if !member.peer_urls.is_empty() && !others.contains(&member.peer_urls) {
                others.push(member.peer_urls.clone());
            }
        }
    }
}

/// Returns true if the replies prove that this member may start, and false if they prove nothing yet. An error means
/// that this member must not start.
fn judge(flags: &InitialCluster, replies: &[peer::DescribeReply]) -> Result<bool, BootstrapError> {
    // Several URLs may lead to one process, even to this one.
    let (mut founding, mut has_begun) = (BTreeSet::from([flags.local]), false);
    for reply in replies.iter().filter(|reply| reply.cluster_id == flags.id) {
        if reply.sender_removed {
            return Err(BootstrapError::Removed);
        }
        if reply.established {
            has_begun = true;
        } else if flags.members.contains_key(&reply.member_id) {
            founding.insert(reply.member_id);
        }
        // Only the leader knows whether this member has ever acknowledged an entry. `confirmed` means that the reply
        // comes from a leader that a quorum has just confirmed.
        if reply.established && reply.confirmed {
            let local = reply.members.iter().find(|member| member.id == flags.local);
            return match local {
                Some(local) if local.name.is_empty() && !local.has_log => Ok(true),
                Some(local) => Err(BootstrapError::AlreadyBootstrapped { member: local.id }),
                None => Err(BootstrapError::Removed),
            };
        }
    }
    // No leader has replied. Start only if a majority of the initial members is bootstrapping too, and no member
    // reports a running cluster. If the cluster is running, this member may have been part of its quorum and then lost
    // its disk, which only the leader can rule out.
    Ok(!has_begun && founding.len() > flags.members.len() / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags() -> InitialCluster {
        let config = Config {
            name: "a".to_owned(),
            initial_cluster: "a=http://a:1,b=http://b:1,c=http://c:1".to_owned(),
            initial_advertise_peer_urls: vec!["http://a:1".to_owned()],
            ..Config::default()
        };
        config.cluster().expect("three members")
    }

    fn reply(flags: &InitialCluster, established: bool, confirmed: bool) -> peer::DescribeReply {
        let cluster_id = flags.id;
        let is_other = |id: &u64| *id != flags.local;
        let member_id =
            flags.members.keys().copied().find(is_other).expect("the cluster has three members");
        peer::DescribeReply { cluster_id, member_id, established, confirmed, ..Default::default() }
    }

    #[test]
    fn the_only_founder_listens_longer_if_other_machines_can_call_it() {
        for (urls, millis) in [
            ("http://localhost:1,http://127.0.0.2:1,https://[::1]:1,unix://a:1", 350),
            ("http://localhost:1,http://0.0.0.0:1", 900),
        ] {
            let urls = Vec::from_iter(urls.split(',').map(String::from));
            for config in [
                Config { listen_peer_urls: urls.clone(), ..Config::default() },
                Config { initial_advertise_peer_urls: urls, ..Config::default() },
            ] {
                assert_eq!(listening_time(&config, true).as_millis(), millis);
            }
        }
    }

    #[test]
    fn a_founder_that_reaches_itself_counts_once() {
        let flags = flags();
        let own = peer::DescribeReply { member_id: flags.local, ..reply(&flags, false, false) };
        assert_eq!(judge(&flags, &[own]), Ok(false));
    }

    #[test]
    fn a_later_member_is_queried_but_does_not_count_as_a_founder() {
        let flags = flags();
        let mut newcomer = reply(&flags, false, false);
        newcomer.member_id = 7;
        assert_eq!(judge(&flags, &[newcomer]), Ok(false));

        let described = |id, url: &str| peer::MemberDescription {
            id,
            peer_urls: vec![url.to_owned()],
            ..Default::default()
        };
        let mut known = others(&flags);
        let mut old = reply(&flags, true, false);
        old.members = vec![
            described(flags.local, "http://a:1"),
            described(8, "http://b:1"),
            described(7, "http://d:1"),
        ];
        learn(&flags, &[old.clone(), old], &mut known);
        let expected = [["http://b:1"], ["http://c:1"], ["http://d:1"]];
        let mut known: Vec<_> = known.into_iter().flatten().collect();
        known.sort();
        assert_eq!(known, expected.concat());
    }

    #[test]
    fn bootstrapping_needs_a_majority_of_the_founders() {
        let flags = flags();
        assert_eq!(judge(&flags, &[]), Ok(false));
        assert_eq!(judge(&flags, &[reply(&flags, false, false)]), Ok(true));
    }

    #[test]
    fn a_bootstrapping_majority_is_not_enough_once_the_cluster_is_established() {
        // One peer reports a running cluster, and another is still bootstrapping. This member must wait: it may have
        // voted for the first peer and then lost its disk. Voting for the second now could elect two leaders in one
        // term.
        let flags = flags();
        let (begun, founding) = (reply(&flags, true, false), reply(&flags, false, false));
        assert_eq!(judge(&flags, &[begun.clone(), founding.clone()]), Ok(false));
        assert_eq!(judge(&flags, &[founding, begun]), Ok(false));
    }

    #[test]
    fn an_empty_founder_may_start_only_if_it_never_ran_before() {
        // A member without data may start only if the leader lists it with no name and no log entries. etcd similarly
        // refuses an empty member that has already published its client URLs (K1, K2).
        let flags = flags();
        let mut seen = reply(&flags, true, true);
        seen.members = vec![peer::MemberDescription { id: flags.local, ..Default::default() }];
        assert_eq!(judge(&flags, &[seen.clone()]), Ok(true));
        let member = flags.local;
        let expected = Err(BootstrapError::AlreadyBootstrapped { member });
        seen.members[0].has_log = true;
        assert_eq!(judge(&flags, &[seen.clone()]), expected);
        seen.members[0].has_log = false;
        seen.members[0].name = "a".to_owned();
        assert_eq!(judge(&flags, &[seen.clone()]), expected);
        seen.members.clear();
        assert_eq!(judge(&flags, &[seen]), Err(BootstrapError::Removed));
    }
}
