//! Adapts steps that name members by number to a smaller cluster.

use crate::step::{Action, LinkEnd, LinkFault, Split, Who};

/// Replaces the numbers above `members`. Membership changes stay as they are, because they may name added members.
pub(super) fn renumber(action: &mut Action, members: usize) {
    match action {
        Action::Machine(who, _)
        | Action::Accident(who, _)
        | Action::Upkeep(who, _)
        | Action::Restart(who)
        | Action::Reload(who, _)
        | Action::Send { via: who, .. }
        | Action::Remember(who, _) => selection(who, members),
        Action::Link(fault) => link_fault(fault, members),
        _ => {}
    }
}

fn link_fault(fault: &mut LinkFault, members: usize) {
    match fault {
        LinkFault::Partition(Split::MinorityWith(who) | Split::MajorityWith(who), _) => {
            selection(who, members);
        }
        LinkFault::Partition(split, _) => *split = Split::MinorityWith(Who::Any),
        LinkFault::Cut(who, end, _) => {
            selection(who, members);
            link_end(end, members);
        }
        LinkFault::OneWay(one, other, _) | LinkFault::Flap { one, other, .. } => {
            selection(one, members);
            selection(other, members);
        }
        LinkFault::Reset(one, other)
        | LinkFault::HalfOpen { one, other, .. }
        | LinkFault::Degrade { one, other, .. } => {
            link_end(one, members);
            link_end(other, members);
        }
        LinkFault::Swizzle { .. } => {}
    }
}

fn link_end(end: &mut LinkEnd, members: usize) {
    if let LinkEnd::Members(who) = end {
        selection(who, members);
    }
}

fn selection(who: &mut Who, members: usize) {
    let wrapped = |number: usize| (number - 1) % members + 1;
    match who {
        Who::Member(number) => *number = wrapped(*number),
        Who::Listed(numbers) => {
            *numbers = numbers.iter().copied().map(wrapped).collect();
            // The saved script must parse to the same plan.
            if let (1, Some(only)) = (numbers.len(), numbers.first().copied()) {
                *who = Who::Member(only);
            }
        }
        Who::Except(chosen, spared) => {
            selection(chosen, members);
            selection(spared, members);
        }
        _ => {}
    }
}
