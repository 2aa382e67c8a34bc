//! What the link faults of the scenario language do to a real cluster.

use std::collections::BTreeSet;

use scenario_language::{Degradation, LinkEnd, LinkFault, Split, Who};

use crate::cluster::Link;

/// Whether `who` selects `member`. `None` if that depends on roles or on chance.
pub(super) fn selects(who: &Who, member: usize) -> Option<bool> {
    match who {
        Who::Member(number) => Some(*number == member),
        Who::Listed(numbers) => Some(numbers.contains(&member)),
        Who::All => Some(true),
        Who::Except(who, spared) => Some(selects(who, member)? & !selects(spared, member)?),
        _ => None,
    }
}

/// The effect of `fault` on messages from member `from` to member `to`.
/// Returns `None` if real clusters do not support the fault, whichever members are given.
pub(super) fn effect(fault: &LinkFault, from: usize, to: usize) -> Option<Link> {
    let joins = |one, other| Some(selects(one, from)? & selects(other, to)?);
    let joins_either_way = |one, other| Some(joins(one, other)? | joins(other, one)?);
    let mut link = Link::default();
    match fault {
        LinkFault::Partition(Split::Groups(groups), _) => {
            let has_one = |group: &BTreeSet<usize>| group.contains(&from) != group.contains(&to);
            link.is_cut = groups.iter().any(has_one);
        }
        LinkFault::Cut(one, LinkEnd::Members(other), _) => {
            link.is_cut = joins_either_way(one, other)?
        }
        LinkFault::OneWay(one, other, _) => link.is_cut = joins(one, other)?,
        LinkFault::Degrade {
            one: LinkEnd::Members(one),
            other: LinkEnd::Members(other),
            how,
            ..
        } => {
            match how {
                Degradation::Delay(by) => {
                    (link.delay, link.jitter) = (*by.start(), *by.end() - *by.start())
                }
                Degradation::Loss(percent) => link.loss_percent = u8::try_from(*percent).ok()?,
                Degradation::Bandwidth(_) | Degradation::Clog => return None,
            }
            if !joins_either_way(one, other)? {
                link = Link::default();
            }
        }
        _ => return None,
    }
    Some(link)
}
