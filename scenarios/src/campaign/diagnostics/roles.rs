//! Finds the role of a member at a given time.

use std::collections::BTreeMap;

use jepsen_like::history::{Event, History, MemberId, Micros};
use jepsen_like::observation::{Fact, Role};

/// The reported states of each member, in chronological order.
pub(super) struct Roles(BTreeMap<MemberId, Vec<(Micros, String)>>);

impl Roles {
    pub(super) fn of(history: &History) -> Self {
        let mut roles: BTreeMap<MemberId, Vec<(Micros, String)>> = BTreeMap::new();
        for event in &history.events {
            let Event::Observed(seen) = event else { continue };
            let state = match seen.fact {
                Fact::Role { role, term } => format!("{} of term {term}", word(role)),
                Fact::Stopped => "down".to_owned(),
                Fact::Started { .. } => "started".to_owned(),
                _ => continue,
            };
            roles.entry(seen.member).or_default().push((seen.time, state));
        }
        Self(roles)
    }

    /// The last state that the member reported before `at`.
    pub(super) fn before(&self, member: MemberId, at: Micros) -> Option<&str> {
        let states = self.0.get(&member)?;
        let count = states.partition_point(|(time, _)| *time < at);
        Some(&states[count.checked_sub(1)?].1)
    }

    /// The member's name with its state before `at`.
    pub(super) fn name(&self, member: MemberId, at: Micros) -> String {
        match self.before(member, at) {
            Some(state) => format!("member {member} ({state})"),
            None => format!("member {member}"),
        }
    }
}

pub(super) fn word(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Candidate => "candidate",
        Role::Follower => "follower",
        Role::Learner => "learner",
    }
}

#[cfg(test)]
mod tests {
    use jepsen_like::observation::Observation;

    use super::*;

    #[test]
    fn a_member_has_its_last_reported_role() {
        let facts = [
            (1, Fact::Role { role: Role::Follower, term: 1 }),
            (5, Fact::Role { role: Role::Leader, term: 2 }),
            (9, Fact::Stopped),
        ];
        let event = |(time, fact)| Event::Observed(Observation { time, member: 3, fact });
        let roles = Roles::of(&History::from(facts.map(event).to_vec()));
        assert_eq!(roles.before(3, 1), None);
        assert_eq!(roles.before(3, 5), Some("follower of term 1"));
        assert_eq!(roles.name(3, 6), "member 3 (leader of term 2)");
        assert_eq!(roles.name(3, 10), "member 3 (down)");
        assert_eq!(roles.name(2, 10), "member 2");
    }
}
