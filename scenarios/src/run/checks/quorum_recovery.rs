//! Executes the second phase of a run. Only a random quorum of members, called the core, is healed, and it must serve
//! requests. The other members stay unreachable, at least in one direction.
//!
//! TigerBeetle's simulator does the same (vopr.md in its docs). Healing everything would hide bugs that keep a
//! partly healed cluster from making progress.

use std::collections::BTreeSet;
use std::time::Duration;

use sim::random::Stream;

use super::liveness::Liveness;
use super::recoverable;
use crate::dice::Dice;
use crate::run::cluster::members::Members;
use crate::run::cluster::quorum::{self, ReportedMembership};
use crate::run::faults::fault_log::Place;
use crate::run::faults::healing;

/// The fault that a member keeps while only a quorum of other members (the core) is healed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RemainingFault {
    /// The process is down.
    Down,
    /// The member is disconnected from the core.
    Cut,
    /// The member can send to the core but receives nothing from it, so it keeps starting elections.
    Deaf,
    /// The member receives messages from the core but cannot answer.
    Mute,
}

const OUTSIDE: [RemainingFault; 4] =
    [RemainingFault::Down, RemainingFault::Cut, RemainingFault::Deaf, RemainingFault::Mute];

/// Selects a random set of members that is a quorum in every reported membership. Returns `None` if there is no such
/// set. The members in `waiting` may be selected, but do not count towards the quorum.
fn choose(
    told: &[ReportedMembership],
    serving: &[usize],
    waiting: &BTreeSet<usize>,
    dice: &mut impl FnMut(usize) -> usize,
) -> Option<BTreeSet<usize>> {
    let newest = told.iter().max_by_key(|told| told.index)?;
    let holds = |core: &BTreeSet<usize>| told.iter().all(|told| told.is_held_by(&(core - waiting)));
    let mut core: BTreeSet<usize> =
        newest.everybody().filter(|member| serving.contains(member)).collect();
    if !holds(&core) {
        return None;
    }
    let mut order: Vec<usize> = core.iter().copied().collect();
    let (mut least, mut outsiders) = (core.clone(), Vec::new());
    while !order.is_empty() {
        let member = order.swap_remove(dice(order.len()));
        least.remove(&member);
        if holds(&least) {
            outsiders.push(member);
        } else {
            least.insert(member);
        }
    }
    for member in outsiders.iter().take(dice(outsiders.len() + 1)) {
        core.remove(member);
    }
    Some(core)
}

/// Selects the members to heal first. They include a quorum of every membership that may be in force. Returns `None` if
/// there is no such set, or if the selected set contains all members.
pub(crate) fn choose_core(members: &Members, dice: &mut Dice) -> Option<BTreeSet<usize>> {
    let told = quorum::reported_memberships(members);
    let waiting = members.all().filter(|member| members.may_await_leader(*member)).collect();
    let core = choose(&told, &members.serving(), &waiting, &mut |of| dice.index(of))?;
    (core.len() < members.count()).then_some(core)
}

/// Heals the members in `core`. Stops every other member, or cuts it off from them in one or both directions.
/// Returns the members that hear nothing from the core.
pub(crate) fn heal_core(
    members: &Members,
    core: &BTreeSet<usize>,
    dice: &mut Dice,
) -> BTreeSet<usize> {
    let mut cut_off = BTreeSet::new();
    healing::heal_links(members);
    healing::cure(members);
    for member in core {
        members.processes.resume(*member);
        members.processes.restart(*member);
    }
    for outsider in members.all().filter(|member| !core.contains(member)) {
        let outside = *dice.pick(&OUTSIDE);
        let (hears, is_heard, effect) = match outside {
            RemainingFault::Down => {
                members.processes.kill(outsider);
                continue;
            }
            RemainingFault::Cut => (false, false, "is cut off from"),
            RemainingFault::Deaf => (false, true, "cannot receive from"),
            RemainingFault::Mute => (true, false, "cannot send to"),
        };
        members.processes.resume(outsider);
        for member in core {
            if !hears {
                members.links.cut(*member, outsider);
            }
            if !is_heard {
                members.links.cut(outsider, *member);
            }
        }
        let text = format!("member {outsider} {effect} the healed quorum");
        members.log.begin(Place::Network, None, text);
        cut_off.extend((!hears && members.cluster.look(outsider, 0).is_some()).then_some(outsider));
    }
    cut_off
}

impl Liveness {
    /// Checks that each member of the healed quorum `core` serves requests, and that these members reach the same
    /// state.
    pub(crate) async fn core(&mut self, core: &BTreeSet<usize>) -> Option<()> {
        let deadline = self.ask();
        let back = self.core_is_back(core, deadline).await;
        if back.is_none() {
            let message = match recoverable::could_recover(&self.members, core) {
                Ok(why) => format!("the healed quorum {core:?} should have recovered: {why}"),
                Err(why) => {
                    format!(
                        "the healed quorum {core:?} did not recover, and may be unable to: {why}"
                    )
                }
            };
            self.findings.add_since(self.asked_from, "liveness: quorum", message);
        }
        back
    }

    async fn core_is_back(&mut self, core: &BTreeSet<usize>, deadline: Duration) -> Option<()> {
        let core: Vec<usize> = core.iter().copied().collect();
        self.healed = core.clone();
        self.leader(&core, deadline).await?;
        for member in &core {
            self.serves(*member, deadline).await?;
        }
        self.converge(|| core.clone(), deadline).await
    }
}

/// The random stream that selects the quorum to heal first.
pub(crate) fn dice(world: &sim::World) -> Dice {
    Dice::new(world.streams().source(Stream::Fault, "core"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::cluster::quorum::tests::told;

    #[test]
    fn every_core_is_a_quorum_and_every_possible_size_is_drawn() {
        let told = [told(&[&[1, 2, 3, 4, 5]], &[]), told(&[&[1, 2, 3, 4, 5], &[2, 3, 4]], &[6])];
        let (mut sizes, none) = (BTreeSet::new(), BTreeSet::new());
        for seed in 0..200_usize {
            let mut state = seed;
            let mut dice = |of: usize| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (state >> 33) % of
            };
            let core =
                choose(&told, &[1, 2, 3, 4, 6], &none, &mut dice).expect("four of five serve");
            assert!(told.iter().all(|told| told.is_held_by(&core)), "{core:?}");
            assert!(!core.contains(&5), "member 5 does not serve");
            sizes.insert(core.len());
        }
        assert_eq!(sizes.into_iter().collect::<Vec<_>>(), [4, 5]);
        assert_eq!(choose(&told, &[1, 2], &none, &mut |_| 0), None);
        assert_eq!(choose(&[], &[1, 2, 3], &none, &mut |_| 0), None, "the voters are unknown");
    }

    #[test]
    fn a_waiting_founder_may_be_in_the_core_but_does_not_count() {
        let (told, waiting) = ([told(&[&[1, 2, 3, 4, 5]], &[])], BTreeSet::from([2]));
        let core = |serving: &[usize], outsiders: usize| {
            let mut throws = serving.iter().map(|_| 0).chain([outsiders]);
            choose(&told, serving, &waiting, &mut |_| throws.next().unwrap())
        };
        assert_eq!(core(&[1, 2, 3, 4, 5], 1), Some(BTreeSet::from([2, 3, 4, 5])));
        assert_eq!(core(&[1, 2, 3, 4, 5], 2), Some(BTreeSet::from([3, 4, 5])));
        assert_eq!(core(&[1, 2, 3], 0), None);
    }
}
