//! Merges the sorted keys of all segments.
//!
//! The merge uses a tree of losers with offset-value codes. Most matches compare two integers and read no key, which
//! matters because the keys of hundreds of segments do not fit into the processor's fastest cache.

use std::sync::Arc;

use detcd_machine::{RowHeaders, RowRef};

use super::key_pages::{KeyCursor, shared_len};
use super::{History, Limits};
use crate::error::Error;

const WORD_BYTES: usize = 7;

/// A cursor, with the first word in which its key differs from a base key that is not greater.
///
/// Different codes with the same base have the order of their keys. The greater code also holds with the lesser key as
/// its base. The cursor is in the lowest bits, so the older row of a key wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Player(u128);

impl Player {
    const FINISHED: Self = Self(u128::MAX);

    /// `key` has `shared` leading bytes in common with the base.
    fn new(cursor: usize, key: &[u8], shared: usize) -> Self {
        let (offset, mut word) = (shared / WORD_BYTES, [0; WORD_BYTES + 1]);
        let rest = &key[offset * WORD_BYTES..];
        let len = rest.len().min(WORD_BYTES);
        word[..len].copy_from_slice(&rest[..len]);
        word[WORD_BYTES] = len as u8;
        let code = u128::from(!(offset as u32)) << 64 | u128::from(u64::from_be_bytes(word));
        Self(if shared == key.len() { 0 } else { code << 32 } | cursor as u128)
    }

    fn code(self) -> u128 {
        self.0 >> 32
    }

    fn cursor(self) -> usize {
        self.0 as u32 as usize
    }
}

/// Yields all rows without their values, by key and then by revision.
pub(crate) struct KeyMerge {
    cursors: Vec<KeyCursor>,
    /// Node `n` has the loser of the match between the winners below the nodes `2n` and `2n + 1`. The cursors follow
    /// the last node. A loser's base is the key that has beaten it.
    losers: Vec<Player>,
    winner: Player,
}

impl KeyMerge {
    pub(crate) fn new(history: &History, limits: Limits) -> Result<Self, Error> {
        let open = |segment| KeyCursor::new(Arc::clone(segment), limits.key_page);
        let cursors: Vec<_> = history.segments.iter().map(open).collect::<Result<_, _>>()?;
        let losers = vec![Player::FINISHED; cursors.len()];
        let mut merge = Self { cursors, losers, winner: Player::FINISHED };
        if !merge.cursors.is_empty() {
            merge.winner = merge.first_winner(1)?;
        }
        Ok(merge)
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.winner == Player::FINISHED
    }

    /// The next rows, which take about `bytes` bytes.
    pub(crate) fn take(&mut self, bytes: usize) -> Result<RowHeaders, Error> {
        let mut rows = RowHeaders::default();
        while !self.is_finished() && rows.bytes() <= bytes {
            let at = self.winner.cursor();
            let KeyCursor { key, revision, header, .. } = &self.cursors[at];
            rows.push(*revision, RowRef { key, value: header.map(|header| (header, &[][..])) });
            let (mut winner, mut node) = (self.advance(at)?, self.losers.len() + at);
            while node > 1 {
                node /= 2;
                (winner, self.losers[node]) = self.play(winner, self.losers[node]);
            }
            self.winner = winner;
        }
        Ok(rows)
    }

    fn first_winner(&mut self, node: usize) -> Result<Player, Error> {
        if let Some(cursor) = node.checked_sub(self.losers.len()) {
            return self.advance(cursor);
        }
        let (left, right) = (self.first_winner(2 * node)?, self.first_winner(2 * node + 1)?);
        let (winner, loser) = self.play(left, right);
        self.losers[node] = loser;
        Ok(winner)
    }

    fn advance(&mut self, at: usize) -> Result<Player, Error> {
        let cursor = &mut self.cursors[at];
        let shared = cursor.advance()?;
        Ok(shared.map_or(Player::FINISHED, |shared| Player::new(at, &cursor.key, shared)))
    }

    /// Returns the winner and the loser.
    #[inline(always)]
    fn play(&self, one: Player, other: Player) -> (Player, Player) {
        let (first, second) = (one.min(other), one.max(other));
        if one.code() != other.code() || one == Player::FINISHED {
            return (first, second);
        }
        let key = |player: Player| &self.cursors[player.cursor()].key[..];
        let shared = shared_len(key(first), key(second));
        let is_reversed = key(second).get(shared) < key(first).get(shared);
        let (winner, loser) = if is_reversed { (second, first) } else { (first, second) };
        (winner, Player::new(loser.cursor(), key(loser), shared))
    }
}
