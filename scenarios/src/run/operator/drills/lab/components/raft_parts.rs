//! Runs the small parts around Raft by themselves: its timers, the contact with the leader, and rounds of reads.

use std::sync::Arc;
use std::time::Duration;

use detcd_node::config::Config;
use detcd_node::raft::read_batching::{Readers, Unserved};
use detcd_node::raft::{self, LeaderContact};
use futures_util::FutureExt;
use sim::SimRuntime;

use super::lives::{in_time, local, verify};
use super::messages;
use crate::run::operator::drills::lab::{Experiment, Lab, settings, wait};
use crate::run::operator::mistakes::Checked;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "parts around Raft",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(in_time(run(lab))),
};

async fn run(mut lab: Lab) -> Checked {
    lab.members.cluster.kill(1);
    for ratio in [5, 6, 10, 20, 50] {
        let heartbeat_interval_ms = lab.dice.between(10..=1_000);
        let election_timeout_ms = ratio * heartbeat_interval_ms;
        timers(&Config { heartbeat_interval_ms, election_timeout_ms, ..lab.config.clone() })?;
    }
    messages::check()?;
    contact().await?;
    rounds()
}

/// A follower tolerates two late heartbeats. If the timeout is at least ten heartbeats, an election starts after 0.9
/// to 1.2 timeouts.
fn timers(member: &Config) -> Checked {
    let (heartbeat, timeout, raft) =
        (member.heartbeat_interval_ms, member.election_timeout_ms, raft::config(member));
    let (min, max) = (raft.election_timeout_min, raft.election_timeout_max);
    let spared = raft.heartbeat_min_interval.unwrap_or(0);
    let is_safe = min > 2 * heartbeat && max >= min + heartbeat && spared + heartbeat < min;
    let is_prompt =
        (min + max).abs_diff(timeout * 9 / 10) <= 2 && (2 * max).abs_diff(timeout * 12 / 10) <= 2;
    let is_roomy = timeout >= 10 * heartbeat;
    let is_right = is_safe && spared > 0 && (!is_roomy || (is_prompt && spared == heartbeat));
    verify(is_right && raft.clone().validate().is_ok(), || {
        format!("the timers of {heartbeat} and {timeout} ms give {raft:?}")
    })
}

/// Only messages of the newest leader count as contact. Such a message also clears the suspicion that the leader died.
async fn contact() -> Checked {
    let contact = LeaderContact::<SimRuntime>::default();
    let expect = |case: &str, due: [bool; 2]| {
        let found =
            [contact.is_heard_within(Duration::from_millis(150)), contact.is_suspicion_refuted()];
        verify(found == due, || format!("after {case}, a leader is heard and cleared: {found:?}"))
    };
    expect("a start", [false, false])?;
    wait(200).await;
    contact.heard(2);
    contact.suspect(2);
    wait(100).await;
    expect("a suspicion", [true, false])?;
    wait(100).await;
    contact.heard(1);
    expect("a message of an old leader", [false, false])?;
    let stream = contact.stream();
    stream.heard(2);
    expect("a message of the leader", [true, true])?;
    wait(200).await;
    contact.heard(3);
    expect("a message of a new leader", [true, false])?;
    let was_ended = contact.stream_ended().now_or_never().is_some();
    drop(stream);
    let is_ended = contact.stream_ended().now_or_never().is_some();
    verify(!was_ended && is_ended, || "the end of a leader's stream is reported wrongly".to_owned())
}

/// A round serves the readers that came before it, and no others. After a stop, no reader waits.
fn rounds() -> Checked {
    let readers = Arc::new(Readers::<u64>::default());
    let closing = readers.closing();
    let mut waiting = [(); 4].map(|()| readers.join().boxed());
    let mut poll = |places: std::ops::Range<usize>| -> Vec<_> {
        waiting[places].iter_mut().map(FutureExt::now_or_never).collect()
    };
    let mut found = poll(0..2);
    let round = readers.next_round().now_or_never();
    let is_idle = readers.next_round().now_or_never().is_none();
    found.extend(poll(2..3));
    if let Some(round) = round {
        round.answer(&7);
    }
    found.extend(poll(0..3));
    drop(closing);
    found.extend(poll(2..4));
    let (served, closed) = (Some(Ok(7)), Some(Err(Unserved::Closed)));
    verify(is_idle && found == [None, None, None, served, served, None, closed, closed], || {
        format!("readers get {found:?}, and a round without readers waits: {is_idle}")
    })
}
