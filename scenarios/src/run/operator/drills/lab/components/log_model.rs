//! A model of the write-ahead log, and random requests for it.

use bytes::Bytes;
use detcd_node::wal::{Entry, Position};

use crate::dice::Dice;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) entries: Vec<Entry>,
    pub(super) purged: Option<Position>,
    pub(super) vote: Option<Bytes>,
    pub(super) committed: Option<Position>,
}

#[derive(Debug, Clone)]
pub(super) enum Request {
    Append(Vec<Entry>),
    Truncate(Option<Position>),
    Purge(Position),
    Install(Position),
    Vote(Bytes),
    Commit(Position),
}

pub(super) fn after(position: Option<Position>) -> u64 {
    position.map_or(0, |it| it.index + 1)
}

pub(super) fn position(term: u64, index: u64) -> Position {
    Position { term, node: term % 3, index }
}

fn payload(dice: &mut Dice) -> Bytes {
    let bytes_max = *dice.pick(&[8, 200, 200, 1_500]);
    vec![dice.below(256) as u8; dice.index(bytes_max)].into()
}

impl Content {
    pub(super) fn last(&self) -> Option<Position> {
        self.entries.last().map(|entry| entry.position).or(self.purged)
    }

    /// The position before the entry `index`, which is not purged.
    fn before(&self, index: u64) -> Option<Position> {
        let earlier = self.entries.iter().rfind(|entry| entry.position.index < index);
        earlier.map(|entry| entry.position).or(self.purged)
    }

    fn term(&self) -> u64 {
        self.last().map_or(1, |last| last.term)
    }

    fn any_entry(&self, dice: &mut Dice) -> Option<Position> {
        (!self.entries.is_empty()).then(|| dice.pick(&self.entries).position)
    }

    /// Draws a request that the log must accept. `None` if the log lacks the entries for the drawn kind.
    pub(super) fn draw_valid(&self, dice: &mut Dice) -> Option<Request> {
        let next = after(self.last());
        let open = after(self.committed).max(after(self.purged));
        Some(match dice.weighted(&[12, 4, 3, 1, 1, 1, 2, 2, 1]) {
            0 => {
                let term = self.term() + u64::from(dice.percent(30));
                let indexes = next..next + dice.below(6);
                let entry =
                    |index| Entry { position: position(term, index), payload: payload(dice) };
                Request::Append(indexes.map(entry).collect())
            }
            1 => Request::Truncate(self.before(dice.between(open..=next))),
            2 => Request::Purge(self.any_entry(dice)?),
            3 => Request::Purge(self.last()?),
            4 => Request::Install(self.any_entry(dice).or(self.purged)?),
            5 => Request::Install(position(self.term() + 1, dice.between(open..=next + 3))),
            6 => Request::Vote(payload(dice)),
            7 => Request::Commit(self.any_entry(dice)?),
            _ => Request::Truncate(Some(position(self.term(), next + dice.below(2)))),
        })
    }

    /// Draws a request that the log must refuse.
    pub(super) fn draw_invalid(&self, dice: &mut Dice) -> Option<Request> {
        let (term, next) = (self.term(), after(self.last()));
        let append = |ids: &[(u64, u64)]| {
            let entry =
                |&(term, index)| Entry { position: position(term, index), payload: "".into() };
            Request::Append(ids.iter().map(entry).collect())
        };
        let other_term = |it: Position| position(it.term + 1, it.index);
        let committed = self.committed.filter(|it| it.index >= after(self.purged));
        Some(match dice.below(10) {
            0 => append(&[(term, next + 1)]),
            1 => append(&[(term, self.last()?.index)]),
            2 => append(&[(self.last()?.term - 1, next)]),
            3 => append(&[(term + 1, next), (term, next + 1)]),
            4 => Request::Purge(position(term, next)),
            5 => Request::Purge(other_term(self.any_entry(dice)?)),
            6 => Request::Truncate(Some(other_term(self.any_entry(dice)?))),
            7 => Request::Truncate(self.purged?.index.checked_sub(1).map(|it| position(1, it))),
            8 => Request::Truncate(self.before(committed?.index)),
            _ => {
                let kept = self.before(committed?.index).filter(|it| Some(*it) != self.purged);
                Request::Install(other_term(kept?))
            }
        })
    }

    /// The states through which a valid request leads, at least one. A crash may leave any of them.
    pub(super) fn steps(&self, request: &Request) -> Vec<Self> {
        let (mut next, mut steps) = (self.clone(), Vec::new());
        match request {
            Request::Append(entries) => {
                for entry in entries {
                    steps.push(next.clone());
                    next.entries.push(entry.clone());
                }
            }
            Request::Truncate(last) => next.entries.retain(|it| it.position.index < after(*last)),
            Request::Purge(upto) | Request::Install(upto) if Some(*upto) != self.purged => {
                let has_it = self.entries.iter().any(|it| it.position == *upto);
                next.entries.retain(|it| has_it && it.position.index > upto.index);
                next.purged = Some(*upto);
            }
            Request::Purge(_) | Request::Install(_) => {}
            Request::Vote(vote) => next.vote = Some(vote.clone()),
            Request::Commit(it) => next.committed = self.committed.max(Some(*it)),
        }
        steps.push(next);
        steps
    }

    /// The entries that a read returns.
    pub(super) fn read(&self, from: u64, to: u64, bytes_max: usize) -> Vec<Entry> {
        let (mut bytes, mut read) = (0, Vec::new());
        for entry in self.entries.iter().filter(|it| (from..to).contains(&it.position.index)) {
            bytes += entry.payload.len();
            if bytes > bytes_max && !read.is_empty() {
                break;
            }
            read.push(entry.clone());
        }
        read
    }
}
