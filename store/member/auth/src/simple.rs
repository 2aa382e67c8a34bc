//! Simple tokens. A token consists of random letters and the index of the log entry that created it.
//!
//! The entry is replicated, so every member knows the token after it has applied the entry. Each member keeps its own
//! expiry time for the token. Every use of the token on that member extends this time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use detcd_runtime::Runtime;
use openraft_rt::Instant as _;

use super::Owner;

const LETTERS: &[u8; 52] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
/// Number of random letters in a token.
const LENGTH: usize = 16;
/// Maximum number of tokens per member. At this limit, the member drops half of its tokens, starting with those that
/// expire first.
const TOKENS_MAX: usize = 100_000;
/// Expired tokens are not removed until the member holds at least this many tokens.
const TOKENS_SWEPT_MIN: usize = 64;

pub(super) fn random_part<R: Runtime>() -> String {
    let mut letters = String::with_capacity(LENGTH);
    let mut bits = R::random_u64();
    let mut left = 10;
    while letters.len() < LENGTH {
        if left == 0 {
            (bits, left) = (R::random_u64(), 10);
        }
        // Six bits have 64 values, but there are only 52 letters. The other values are skipped, so that all letters are
        // equally likely.
        let letter = LETTERS.get(usize::try_from(bits & 63).expect("six bits fit"));
        letters.extend(letter.map(|letter| char::from(*letter)));
        bits >>= 6;
        left -= 1;
    }
    letters
}

pub(super) fn spell(random: &str, index: u64) -> String {
    format!("{random}.{index}")
}

/// Returns the log index in a token; `None` if the token is malformed.
fn index(token: &str) -> Option<u64> {
    let (random, index) = token.split_once('.')?;
    let is_plain = !random.is_empty() && index.bytes().all(|byte| byte.is_ascii_digit());
    is_plain.then(|| index.parse().ok()).flatten()
}

/// The tokens that this member knows. Clones share the tokens.
#[derive(Debug, Clone)]
pub struct SimpleTokens<R: Runtime> {
    held: Arc<Mutex<Held<R>>>,
    ttl: Duration,
}

#[derive(Debug)]
struct Held<R: Runtime> {
    tokens: BTreeMap<String, Token<R>>,
    /// When the member holds this many tokens, it removes the expired ones.
    sweep_at: usize,
}

#[derive(Debug)]
struct Token<R: Runtime> {
    user: String,
    ends: R::Instant,
}

impl<R: Runtime> SimpleTokens<R> {
    /// A token expires after it has not been used for `ttl`.
    pub fn new(ttl: Duration) -> Self {
        let held = Held { tokens: BTreeMap::new(), sweep_at: TOKENS_SWEPT_MIN };
        Self { held: Arc::new(Mutex::new(held)), ttl }
    }

    pub(super) fn owner(&self, token: &[u8], applied: u64) -> Owner {
        self.owner_at(token, applied, R::Instant::now())
    }

    pub(super) fn assign(&self, token: String, user: &str) {
        self.assign_at(token, user, R::Instant::now());
    }

    fn owner_at(&self, token: &[u8], applied: u64, now: R::Instant) -> Owner {
        let Ok(token) = std::str::from_utf8(token) else { return Owner::Nobody };
        match index(token) {
            None => return Owner::Nobody,
            Some(index) if index > applied => return Owner::KnownAt(index),
            Some(_) => {}
        }
        let mut held = self.held();
        match held.tokens.get_mut(token) {
            Some(known) if known.ends > now => {
                known.ends = now + self.ttl;
                Owner::User(known.user.clone())
            }
            Some(_) => {
                held.tokens.remove(token);
                Owner::Nobody
            }
            None => Owner::Nobody,
        }
    }

    fn assign_at(&self, token: String, user: &str, now: R::Instant) {
        let mut held = self.held();
        if held.tokens.len() >= held.sweep_at {
            held.sweep(now);
        }
        held.tokens.insert(token, Token { user: user.to_owned(), ends: now + self.ttl });
    }

    pub(super) fn forget_user(&self, user: &str) {
        self.held().tokens.retain(|_, token| token.user != user);
    }

    pub(super) fn forget_all(&self) {
        self.held().tokens.clear();
    }

    fn held(&self) -> MutexGuard<'_, Held<R>> {
        self.held.lock().expect("no panic happens while the lock is held")
    }
}

impl<R: Runtime> Held<R> {
    /// Removes expired tokens. If too many tokens remain, also removes the half that would expire first. The next sweep
    /// runs when the number of tokens has doubled, so the amortized cost per token is constant.
    fn sweep(&mut self, now: R::Instant) {
        self.tokens.retain(|_, token| token.ends > now);
        if self.tokens.len() >= TOKENS_MAX {
            let mut ends: Vec<R::Instant> = self.tokens.values().map(|token| token.ends).collect();
            ends.sort_unstable();
            let middle = ends[ends.len() / 2];
            self.tokens.retain(|_, token| token.ends > middle);
        }
        self.sweep_at = (2 * self.tokens.len()).clamp(TOKENS_SWEPT_MIN, TOKENS_MAX);
    }
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;
    use openraft_rt::AsyncRuntime;

    use super::*;

    type Simple = SimpleTokens<TokioRuntime>;

    fn user(name: &str) -> Owner {
        Owner::User(name.to_owned())
    }

    #[tokio::test]
    async fn a_token_expires_one_ttl_after_its_last_use() {
        let tokens = Simple::new(Duration::from_secs(300));
        let mut now = <TokioRuntime as AsyncRuntime>::Instant::now();
        tokens.assign_at("abc.7".to_owned(), "alice", now);
        for _ in 0..3 {
            now += Duration::from_secs(299);
            assert_eq!(tokens.owner_at(b"abc.7", 7, now), user("alice"));
        }
        now += Duration::from_secs(301);
        assert_eq!(tokens.owner_at(b"abc.7", 7, now), Owner::Nobody);
    }

    #[tokio::test]
    async fn a_token_with_an_unapplied_index_is_not_refused_yet() {
        let tokens = Simple::new(Duration::from_secs(300));
        assert_eq!(tokens.owner(b"abc.7", 6), Owner::KnownAt(7));
        assert_eq!(tokens.owner(b"abc.7", 7), Owner::Nobody);
        for nonsense in ["", "abc", "abc.", ".7", "abc.x", "abc.+7", "abc.7.7", "abc.-1"] {
            assert_eq!(tokens.owner(nonsense.as_bytes(), 0), Owner::Nobody, "{nonsense}");
        }
    }

    #[tokio::test]
    async fn forgetting_a_user_invalidates_only_that_users_tokens() {
        let tokens = Simple::new(Duration::from_secs(300));
        tokens.assign("a.1".to_owned(), "alice");
        tokens.assign("b.2".to_owned(), "bob");
        tokens.forget_user("alice");
        assert_eq!(tokens.owner(b"a.1", 9), Owner::Nobody);
        assert_eq!(tokens.owner(b"b.2", 9), user("bob"));
        tokens.forget_all();
        assert_eq!(tokens.owner(b"b.2", 9), Owner::Nobody);
    }

    #[tokio::test]
    async fn expired_tokens_are_removed() {
        let tokens = Simple::new(Duration::from_secs(1));
        let mut now = <TokioRuntime as AsyncRuntime>::Instant::now();
        for index in 0..1000 {
            tokens.assign_at(format!("a.{index}"), "alice", now);
            now += Duration::from_millis(100);
        }
        assert!(tokens.held().tokens.len() <= TOKENS_SWEPT_MIN);
    }

    #[test]
    fn the_random_part_consists_of_letters_and_differs_each_time() {
        let part = random_part::<TokioRuntime>();
        assert_eq!(part.len(), LENGTH);
        assert!(part.bytes().all(|byte| byte.is_ascii_alphabetic()), "{part}");
        assert_ne!(part, random_part::<TokioRuntime>());
    }
}
