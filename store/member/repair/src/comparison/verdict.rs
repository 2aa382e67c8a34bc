//! Decides from the opinions of the other members whether this member may serve.
//!
//! A dispute with another member fences this member, unless a majority of the voters is on its side. A copy counts on
//! no side. Silence ends no dispute.

use detcd_replica::evidence::{Conflict, Dispute, Findings};

/// How another member's data relates to this member's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    Silent,
    /// The member runs an earlier release.
    Unable,
    NoData,
    /// The member has another lineage, and an operator has chosen this member's.
    Abandoned,
    /// The histories fit together, but one of the members has no fingerprint for the entry.
    Undecided,
    Same,
    /// With the member's fingerprint.
    OtherState(u64),
    OtherHistory {
        leads: bool,
    },
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Opinion {
    pub(super) id: u64,
    pub(super) is_voter: bool,
    pub(super) is_copy: bool,
    pub(super) generation: u64,
    pub(super) relation: Relation,
    /// Whether the logs were compared, and are equal.
    pub(super) has_same_log: bool,
}

impl Opinion {
    pub(super) fn shares_history(&self) -> bool {
        matches!(self.relation, Relation::Undecided | Relation::Same | Relation::OtherState(_))
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Own {
    pub(super) is_voter: bool,
    /// A leader shows that the lineage has a majority, even if some of its members cannot say so.
    pub(super) has_leader: bool,
    /// Whether the fingerprint is newer than all evidence.
    pub(super) is_checked: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) is_fenced: bool,
    /// Whether another member has shown a different state, even if a majority confirms this member.
    pub(super) has_conflict: bool,
    /// Whether this member's check is current, and a majority of the voters has its state. Copies do not count.
    pub(super) is_confirmed: bool,
    /// Whether the member must also leave Raft.
    pub(super) is_excluded: bool,
    /// Whether a majority has the same history and another state, so that a repair loses nothing.
    pub(super) is_outvoted: bool,
    /// Whether the data is disputed, or is the same on a majority or on all members that can tell.
    pub(super) is_compared: bool,
}

/// `others` has all other members. Updates `findings`.
pub(super) fn decide(own: Own, others: &[Opinion], findings: &mut Findings) -> Verdict {
    findings.disputes.retain(|id, _| others.iter().any(|it| it.id == *id));
    let was_excluded = findings.disputes.values().any(|it| it.conflict == Conflict::History);
    others.iter().for_each(|other| update(own, other, findings));
    let voters = || others.iter().filter(|it| it.is_voter);
    let is_majority = |count: usize| 2 * count > voters().count() + usize::from(own.is_voter);
    let witnesses = |relation| voters().filter(|it| !it.is_copy && it.relation == relation).count();
    let has = |findings: &Findings, id| {
        findings.disputes.get(&id).is_some_and(|it| it.conflict == Conflict::History)
    };

    // A member that cannot be compared may have either history, so it ends no dispute.
    let is_unknown =
        |it: &Opinion| was_excluded && !it.has_same_log && it.relation == Relation::Undecided;
    let followers = voters()
        .filter(|it| it.shares_history() && !has(findings, it.id) && !is_unknown(it))
        .count();
    let has_other_leader =
        others.iter().any(|it| it.relation == Relation::OtherHistory { leads: true });
    let has_majority = is_majority(followers + usize::from(own.is_voter));
    findings.disputes.retain(|_, it| match it.conflict {
        Conflict::History => !has_majority || has_other_leader,
        Conflict::Lineage => !has_majority && !own.has_leader,
        _ => true,
    });
    let is_witness = own.is_voter && !findings.is_copy;
    let is_confirmed =
        own.is_checked && is_majority(witnesses(Relation::Same) + usize::from(is_witness));
    if is_confirmed {
        findings.disputes.retain(|_, it| it.conflict == Conflict::History);
    }
    let is_unopposed = own.is_checked && voters().all(|it| it.relation == Relation::Same);
    findings.is_copy &= !is_confirmed && !is_unopposed;

    let is_excluded = others.iter().any(|it| has(findings, it.id));
    let outvotes = |it: &Opinion| {
        matches!(it.relation, Relation::OtherState(_)) && is_majority(witnesses(it.relation))
    };
    let is_open = |it: &Opinion| it.relation == Relation::Undecided;
    Verdict {
        is_fenced: !findings.disputes.is_empty(),
        has_conflict: others.iter().any(|it| matches!(it.relation, Relation::OtherState(_))),
        is_confirmed,
        is_excluded,
        is_outvoted: !is_excluded && others.iter().any(outvotes),
        is_compared: findings.disputes.values().any(|it| it.conflict > Conflict::Lineage)
            || is_confirmed
            || (own.is_checked && !others.iter().any(is_open)),
    }
}

fn update(own: Own, other: &Opinion, findings: &mut Findings) {
    let known = findings.disputes.remove(&other.id).filter(|it| it.generation >= other.generation);
    let kept = known.filter(|_| other.relation == Relation::Silent);
    let generation = kept.map_or(other.generation, |it| it.generation);
    let known = known.and_then(|it| match it.conflict {
        Conflict::History if other.has_same_log => Some(Conflict::State),
        Conflict::Lineage if other.shares_history() => None,
        conflict => Some(conflict),
    });
    let conflict = match other.relation {
        Relation::NoData => None,
        Relation::Same if own.is_checked => None,
        Relation::Abandoned => known.max(Some(Conflict::Lineage)),
        Relation::OtherState(_) => known.max(Some(Conflict::State)),
        Relation::OtherHistory { .. } => Some(Conflict::History),
        Relation::Silent | Relation::Unable | Relation::Undecided | Relation::Same => known,
    };
    let dispute = |conflict| (other.id, Dispute { conflict, generation });
    findings.disputes.extend(conflict.map(dispute));
}

#[cfg(test)]
mod tests {
    use Relation::*;

    use super::*;

    const OWN: Own = Own { is_voter: true, has_leader: false, is_checked: true };
    const OTHER: Relation = OtherState(7);

    fn voters(relations: &[Relation]) -> Vec<Opinion> {
        let opinion = |(relation, id): (&Relation, u64)| Opinion {
            id,
            is_voter: true,
            is_copy: false,
            generation: 0,
            relation: *relation,
            has_same_log: false,
        };
        relations.iter().zip(1..).map(opinion).collect()
    }

    /// The outcome after each of several surveys.
    fn outcomes(surveys: &[Vec<Opinion>]) -> Vec<&'static str> {
        let mut findings = Findings::default();
        let outcome = |others: &Vec<Opinion>| match decide(OWN, others, &mut findings) {
            Verdict { is_excluded: true, .. } => "excluded",
            Verdict { is_outvoted: true, .. } => "outvoted",
            Verdict { is_fenced: true, .. } => "fenced",
            _ => "serves",
        };
        surveys.iter().map(outcome).collect()
    }

    #[test]
    fn only_a_majority_decides_a_dispute() {
        for (others, expected) in [
            (&[Same, OTHER][..], "serves"),
            (&[OTHER, OTHER], "outvoted"),
            (&[OTHER, OtherState(8)], "fenced"),
            (&[OTHER, Silent], "fenced"),
            (&[OTHER], "fenced"),
            (&[Same, OTHER, OTHER], "fenced"),
            (&[Silent, Unable], "serves"),
        ] {
            assert_eq!(outcomes(&[voters(others)]), [expected], "{others:?}");
        }
    }

    #[test]
    fn neither_a_copy_nor_a_learner_is_a_second_opinion() {
        for relation in [Same, OTHER] {
            let (mut with_copy, mut with_learner) =
                (voters(&[relation, OTHER]), voters(&[relation, OTHER]));
            (with_copy[0].is_copy, with_learner[0].is_voter) = (true, false);
            assert_eq!(outcomes(&[with_copy, with_learner]), ["fenced"; 2]);
        }
    }

    #[test]
    fn a_copy_is_confirmed_by_a_majority_of_originals_or_by_all() {
        let stays_copy = |own, others: &[Relation]| {
            let mut findings = Findings::default();
            findings.note_copy();
            decide(own, &voters(others), &mut findings);
            findings.is_copy
        };
        assert!(!stays_copy(OWN, &[Same]) && !stays_copy(OWN, &[Same, Same, Same, Silent]));
        assert!(stays_copy(OWN, &[Same, Silent]));
        assert!(stays_copy(Own { is_checked: false, ..OWN }, &[Same, Same]));
    }

    #[test]
    fn a_dispute_outlasts_silence_and_ends_with_the_other_data() {
        let (dispute, silence) = (voters(&[OTHER, Silent]), voters(&[Silent, Undecided]));
        let mut repaired = voters(&[Undecided, Silent]);
        repaired[0].generation = 1;
        for end in [voters(&[NoData, Silent]), voters(&[Silent, Same]), repaired, Vec::new()] {
            let surveys = [dispute.clone(), silence.clone(), end];
            assert_eq!(outcomes(&surveys), ["fenced", "fenced", "serves"]);
        }
    }

    #[test]
    fn a_new_dispute_is_about_the_generation_that_answers_next() {
        let mut findings = Findings::default();
        findings.add(1, Dispute::with_present_data(Conflict::Rows));
        let is_fenced =
            [(Silent, 0), (Undecided, 1), (Undecided, 2)].map(|(relation, generation)| {
                let mut others = voters(&[relation, Undecided]);
                others[0].generation = generation;
                decide(OWN, &others, &mut findings).is_fenced
            });
        assert_eq!(is_fenced, [true, true, false]);
    }

    #[test]
    fn a_chosen_lineage_yields_only_while_it_has_no_majority() {
        let surveys = [[Abandoned; 2], [Silent; 2], [Undecided, Abandoned], [Silent; 2]];
        let surveys = surveys.map(|it| voters(&it));
        assert_eq!(outcomes(&surveys), ["fenced", "fenced", "serves", "serves"]);
        let (own, others) = (Own { has_leader: true, ..OWN }, voters(&[Unable, Abandoned]));
        assert!(!decide(own, &others, &mut Findings::default()).is_fenced);
    }

    #[test]
    fn a_member_that_cannot_be_compared_ends_no_dispute() {
        for (has_same_log, expected) in [(false, "excluded"), (true, "serves")] {
            let mut later = voters(&[Silent, Undecided]);
            later[1].has_same_log = has_same_log;
            let surveys = [voters(&[OtherHistory { leads: true }, Silent]), later];
            assert_eq!(outcomes(&surveys), ["excluded", expected]);
        }
    }

    #[test]
    fn another_history_is_never_repaired_and_stops_only_the_side_without_a_quorum() {
        let (follower, leader) = (OtherHistory { leads: false }, OtherHistory { leads: true });
        assert_eq!(outcomes(&[voters(&[follower, Undecided])]), ["serves"]);
        assert_eq!(outcomes(&[voters(&[leader, Undecided])]), ["excluded"]);
        let mut same_log = voters(&[Undecided, Undecided]);
        same_log.iter_mut().for_each(|it| it.has_same_log = true);
        let surveys = [voters(&[follower; 2]), voters(&[OTHER; 2]), same_log, voters(&[Same; 2])];
        assert_eq!(outcomes(&surveys), ["excluded", "excluded", "fenced", "serves"]);
    }
}
