//! A record of the manifest: the difference between two states, as a sequence of tagged items. The first record is the
//! difference from the empty state.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::{MetaKey, Revision};

use crate::delta::MetaChanges;
use crate::history::{History, Layout, Place, Totals};
use crate::last_applied::LastApplied;
use crate::view::View;
use crate::wire::{Input, Output};

const LAST_APPLIED: u64 = 1;
const RECEIVED: u64 = 2;
const SET_META: u64 = 3;
const REMOVE_META: u64 = 4;
const SET_SEGMENT: u64 = 5;
const REMOVE_SEGMENT: u64 = 6;
const FINGERPRINTS: u64 = 7;

pub(crate) fn of_state(view: &View) -> Vec<u8> {
    let mut out = of_segments(&History::default(), &view.history);
    view.meta.iter().for_each(|(key, value)| put_meta(&mut out, key, Some(value)));
    if let Some(last_applied) = &view.last_applied {
        put_last_applied(&mut out, last_applied);
    }
    if let Some(index) = view.received {
        out.number(RECEIVED);
        out.number(index);
    }
    out
}

/// A generous estimate of the length of [`of_state`].
pub(crate) fn estimate(view: &View) -> u64 {
    let layout = |it: &Layout| (64 + 18 * it.blocks.len() + 4 * it.key_pages.len()) as u64;
    let membership = view.last_applied.as_ref().map_or(0, |it| it.membership.len());
    view.history.sum(layout) + view.meta.stored + membership as u64
}

pub(crate) fn of_commit(
    (old, new): (&History, &History),
    meta: &MetaChanges,
    last_applied: &LastApplied,
) -> Vec<u8> {
    let mut out = of_segments(old, new);
    meta.iter().for_each(|(key, value)| put_meta(&mut out, key, value.as_ref()));
    put_last_applied(&mut out, last_applied);
    out
}

pub(crate) fn of_segments(old: &History, new: &History) -> Vec<u8> {
    let mut old: BTreeMap<_, _> = old.segments.iter().map(|it| (it.id, it)).collect();
    let mut out = Vec::new();
    for segment in &new.segments {
        let before = old.remove(&segment.id);
        if before.is_none_or(|before| !Arc::ptr_eq(before, segment)) {
            out.number(SET_SEGMENT);
            out.number(segment.id);
            let empty = Layout::default();
            let before = before.map_or(&empty, |it| &it.layout);
            put_layout(&mut out, before, &segment.layout);
            out.number(FINGERPRINTS);
            out.number(segment.id);
            put_fingerprints(&mut out, &before.fingerprints, &segment.layout.fingerprints);
        }
    }
    for id in old.into_keys() {
        out.number(REMOVE_SEGMENT);
        out.number(id);
    }
    out
}

fn put_last_applied(out: &mut Vec<u8>, last_applied: &LastApplied) {
    out.number(LAST_APPLIED);
    out.string(&last_applied.encode());
}

fn put_meta(out: &mut Vec<u8>, key: &MetaKey, value: Option<&Bytes>) {
    out.number(if value.is_some() { SET_META } else { REMOVE_META });
    out.string(&key.encode());
    if let Some(value) = value {
        out.string(value);
    }
}

/// Writes the totals, the blocks that have lost rows, the new blocks, and the new pages of keys.
fn put_layout(out: &mut Vec<u8>, old: &Layout, new: &Layout) {
    let Totals { rows, stored, removed, garbage } = new.totals;
    [rows, stored, removed, garbage].into_iter().for_each(|total| out.number(total));
    out.revision(new.last, Revision::default());

    let changed = (0..old.blocks.len()).filter(|at| old.blocks[*at].live != new.blocks[*at].live);
    out.count(changed.clone().count());
    for at in changed {
        out.count(at);
        out.number(new.blocks[at].live.into());
    }

    out.count(new.blocks.len() - old.blocks.len());
    let mut previous = old.blocks.last().copied().unwrap_or_default();
    for place in &new.blocks[old.blocks.len()..] {
        out.revision(place.first, previous.first);
        out.number((place.end - previous.end).into());
        out.number(place.live.into());
        previous = *place;
    }

    out.count(new.key_pages.len() - old.key_pages.len());
    new.key_pages[old.key_pages.len()..].iter().for_each(|end| out.number((*end).into()));
}

fn put_fingerprints(out: &mut Vec<u8>, old: &[u32], new: &[u32]) {
    let changed = (0..new.len()).filter(|at| old.get(*at) != Some(&new[*at]));
    out.count(changed.clone().count());
    let mut previous = 0;
    for at in changed {
        out.count(at - std::mem::replace(&mut previous, at));
        out.number(new[at].into());
    }
}

/// Applies all records. Returns the state without its history, and the ids and layouts of the segments in revision
/// order. `None` if the records are invalid.
pub(crate) fn replay(records: &[u8]) -> Option<(View, Vec<(u64, Layout)>)> {
    let (mut input, mut view, mut layouts) = (Input(records), View::default(), BTreeMap::new());
    while !input.0.is_empty() {
        match input.number()? {
            LAST_APPLIED => view.last_applied = Some(LastApplied::decode(input.string()?)?),
            RECEIVED => view.received = Some(input.number()?),
            SET_META => {
                view.meta.set(MetaKey::decode(input.string()?).ok()?, Some(input.string()?))
            }
            REMOVE_META => view.meta.set(MetaKey::decode(input.string()?).ok()?, None),
            SET_SEGMENT => update(layouts.entry(input.number()?).or_default(), &mut input)?,
            FINGERPRINTS => update_fingerprints(layouts.get_mut(&input.number()?)?, &mut input)?,
            REMOVE_SEGMENT => drop(layouts.remove(&input.number()?)?),
            _ => return None,
        }
    }
    let mut layouts = Vec::from_iter(layouts);
    layouts.sort_by_key(|(_, layout)| layout.last);
    for (_, layout) in &mut layouts {
        layout.blocks.shrink_to_fit();
        layout.fingerprints.shrink_to_fit();
    }
    let is_valid = layouts.iter().all(|(_, layout)| is_valid(layout))
        && layouts.is_sorted_by(|(_, one), (_, next)| one.last < next.blocks[0].first);
    is_valid.then_some((view, layouts))
}

fn update(layout: &mut Layout, input: &mut Input<'_>) -> Option<()> {
    layout.totals = Totals {
        rows: input.number()?,
        stored: input.number()?,
        removed: input.number()?,
        garbage: input.number()?,
    };
    layout.last = input.revision(Revision::default())?;
    for _ in 0..input.count()? {
        let place = layout.blocks.get_mut(input.count()?)?;
        place.live = input.small()?;
    }
    let count = input.count().filter(|count| *count <= input.0.len())?;
    layout.blocks.reserve(count);
    for _ in 0..count {
        let previous = layout.blocks.last().copied().unwrap_or_default();
        layout.blocks.push(Place {
            first: input.revision(previous.first)?,
            end: previous.end.checked_add(input.small()?)?,
            live: input.small()?,
        });
    }
    layout.fingerprints.resize(layout.blocks.len(), 0);
    for _ in 0..input.count()? {
        layout.key_pages.push(input.small()?);
    }
    Some(())
}

fn update_fingerprints(layout: &mut Layout, input: &mut Input<'_>) -> Option<()> {
    let mut at = 0_usize;
    for _ in 0..input.count()? {
        at = at.checked_add(input.count()?)?;
        *layout.fingerprints.get_mut(at)? = input.small()?;
    }
    Some(())
}

fn is_valid(layout: &Layout) -> bool {
    let Layout { blocks, key_pages, last, totals, .. } = layout;
    blocks.last().is_some_and(|place| place.first <= *last)
        && blocks.is_sorted_by(|one, next| one.first < next.first)
        && [layout.blocks_end()].iter().chain(key_pages).is_sorted()
        && blocks.iter().map(|place| u64::from(place.live.count_ones())).sum::<u64>() == totals.rows
}
