//! Parses one step.

use std::collections::BTreeSet;
use std::time::Duration;

use client_faults::{ClientFault, ClientFaultKind, Filter, Trigger, ordinal};
use scenario_language::{Cursor, LinkEnd, LinkFault, LinkFaultKind, Parsed, Scope, Split, Who};
use sim_random::dice::Dice;
use sim_random::{Stream, Streams};

/// Parsed here, because a new variant of the public `CallError` would break its users.
const DEADLINE_EXCEEDED: &str = "fail-call with deadline-exceeded";
/// A prime, so that the rounds meet different calls of a loop.
const ROUND_CALLS: u32 = 7;
const CLUSTER_VERBS: [&str; 13] = [
    "kill",
    "restart",
    "pause",
    "move-leader",
    "partition",
    "cut",
    "one-way",
    "reset",
    "heal",
    "stale-reads",
    "expire-tokens",
    "save-snapshot",
    "restore-snapshot",
];

#[derive(Debug, Clone)]
pub(crate) struct Step {
    pub(crate) text: String,
    /// `None` means at once.
    pub(crate) trigger: Option<Trigger>,
    /// The time between the trigger and the fault.
    pub(crate) wait: Duration,
    /// The name of the fault.
    pub(crate) verb: &'static str,
    pub(crate) fault: Fault,
    /// Depends only on the seed and the text, so that shrinking keeps the choices of the remaining steps.
    pub(crate) dice: Dice,
}

#[derive(Debug, Clone)]
pub(crate) enum Fault {
    Client(ClientFault),
    ExceedDeadlines(Filter, Option<Duration>),
    Cluster(ClusterFault),
    PauseProgram(Duration),
}

/// Without a duration, a fault lasts until `restart` or `heal`.
#[derive(Debug, Clone)]
pub(crate) enum ClusterFault {
    Kill(Who, Option<Duration>),
    Restart(Who),
    Pause(Who, Duration),
    MoveLeader(Who),
    Partition(Split, Option<Duration>),
    Cut(LinkEnd, LinkEnd, Option<Duration>),
    OneWay(LinkEnd, LinkEnd, Option<Duration>),
    Reset(LinkEnd, LinkEnd),
    Heal,
    StaleReads(Duration),
    ExpireTokens,
    SaveSnapshot,
    RestoreSnapshot { is_bumped: bool },
}

impl Step {
    pub(crate) fn parse(number: usize, text: &str, members: usize, seed: u64) -> Parsed<Self> {
        super::cursor(number, text)?;
        let words: Vec<_> = text.split('#').next().unwrap_or_default().split_whitespace().collect();
        let text = words.join(" ");
        let plain = text.replace(DEADLINE_EXCEEDED, "fail-call with timeout");
        let line = &mut Cursor::new(number, &plain);
        let mut dice = Dice::new(Streams::new(seed).source(Stream::Fault, &text));
        let trigger = Trigger::parse(line, &mut dice)?;
        let waits = matches!(trigger, Some(Trigger::After(..))) && line.take("wait");
        let wait = if waits { line.duration()? } else { Duration::ZERO };
        let verbs = ClientFaultKind::ALL.iter().map(|kind| kind.name()).chain(CLUSTER_VERBS);
        let verb = line.one_of("a fault", &verbs.collect::<Vec<_>>(), |verb| verb)?;
        let fault = if let Some(kind) = ClientFaultKind::of(verb) {
            match ClientFault::parse(kind, trigger.as_ref().unwrap_or(&Trigger::NOW), line)? {
                ClientFault::Calls(_, filter, lasting) if plain != text => {
                    Fault::ExceedDeadlines(filter, lasting)
                }
                fault => Fault::Client(fault),
            }
        } else if verb == "pause" && line.take("program") {
            Fault::PauseProgram(line.lasting()?)
        } else {
            let mut arguments = words.iter().skip_while(|word| **word != verb);
            if let Some(word) = arguments.find(|it| matches!(**it, "learner" | "another")) {
                return line.error(format!(
                    "only the simulator supports `{word}`; name the member by its number"
                ));
            }
            let scope = Scope { names: &BTreeSet::new(), founders: members, numbers: members };
            Fault::Cluster(cluster_fault(verb, &scope, line)?)
        };
        line.end()?;
        Ok(Self { text, trigger, wait, verb, fault, dice })
    }

    /// The same fault with another trigger, if this step has a time.
    pub(crate) fn tied_to(&self, trigger: &str, members: usize, seed: u64) -> Option<Self> {
        let (_time, fault) = self.text.strip_prefix("at ")?.split_once(' ')?;
        Self::parse(1, &format!("{trigger} {fault}"), members, seed).ok()
    }

    /// The same fault in the later round `round` of `rounds`. Times wrap around at `duration`.
    pub(crate) fn in_round(
        &self,
        (round, rounds): (u32, u32),
        duration: Duration,
        members: usize,
        seed: u64,
    ) -> Option<Self> {
        let moment = match self.trigger.as_ref()? {
            Trigger::At(time) => {
                let millis = (*time + duration * round / rounds)
                    .as_millis()
                    .checked_rem(duration.as_millis())?;
                format!("{millis}ms")
            }
            Trigger::On(number, _) | Trigger::After(number, _) => {
                ordinal(u64::from(*number) + u64::from(round * ROUND_CALLS))
            }
        };
        let (word, rest) = self.text.split_once(' ')?;
        Self::parse(1, &format!("{word} {moment} {}", rest.split_once(' ')?.1), members, seed).ok()
    }

    pub(crate) fn without_effect(&self, reason: &str) -> String {
        format!("the step `{}` had no effect: {reason}", self.text)
    }
}

fn cluster_fault(verb: &str, scope: &Scope<'_>, line: &mut Cursor<'_>) -> Parsed<ClusterFault> {
    use LinkEnd::Members;
    let link = LinkFaultKind::ALL.iter().find(|kind| kind.name() == verb);
    let link = link.map(|kind| LinkFault::parse(*kind, scope, line)).transpose()?;
    Ok(match (verb, link) {
        (_, Some(LinkFault::Partition(split, lasting))) => ClusterFault::Partition(split, lasting),
        (_, Some(LinkFault::Cut(one, other, lasting))) => {
            ClusterFault::Cut(Members(one), other, lasting)
        }
        (_, Some(LinkFault::OneWay(from, to, lasting))) => {
            ClusterFault::OneWay(Members(from), Members(to), lasting)
        }
        (_, Some(LinkFault::Reset(one, other))) => ClusterFault::Reset(one, other),
        ("kill", _) => ClusterFault::Kill(
            scope.who(line)?,
            line.take("for").then(|| line.duration()).transpose()?,
        ),
        ("restart", _) => match scope.who(line)? {
            who @ (Who::Leader | Who::Follower | Who::Any | Who::Several(..)) => {
                return line
                    .error(format!("`{who}` selects running members; use `all` or a number"));
            }
            who => ClusterFault::Restart(who),
        },
        ("pause", _) => ClusterFault::Pause(scope.who(line)?, line.lasting()?),
        ("move-leader", _) => ClusterFault::MoveLeader(scope.one(line)?),
        ("heal", _) => ClusterFault::Heal,
        ("stale-reads", _) => ClusterFault::StaleReads(line.lasting()?),
        ("expire-tokens", _) => ClusterFault::ExpireTokens,
        ("save-snapshot", _) => {
            line.take("leader");
            ClusterFault::SaveSnapshot
        }
        ("restore-snapshot", _) => ClusterFault::RestoreSnapshot { is_bumped: line.take("bumped") },
        _ => return line.error(format!("only the simulator supports `{verb}`")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_round_has_a_later_trigger() {
        for (first, later) in [
            ("at 9s expire-lease", "at 3000ms expire-lease"),
            ("on first put below /a lose-reply", "on 15th put below /a lose-reply"),
        ] {
            let step = Step::parse(1, first, 3, 0).unwrap();
            assert_eq!(step.in_round((2, 5), Duration::from_secs(10), 3, 0).unwrap().text, later);
        }
    }
}
