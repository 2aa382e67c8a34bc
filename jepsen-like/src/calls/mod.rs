//! Sends random calls to every method of the API, and lets the [model](crate::model::Store) judge each answer.
//!
//! The order of the committed log is known, so unknown outcomes need no search. The model executes the log. An answer
//! is right if the model gives it in one of the states between the call and its return. A simulated run reads the log
//! from its members. On a real cluster, a single [sequential] caller's own writes are the log.

mod bulk_write;
mod caller;
mod check;
mod check_limits;
mod check_locks;
mod check_proxy;
mod check_tokens;
mod check_watches;
mod choose;
mod conflict;
mod generate;
mod health;
mod limits;
pub mod methods;
mod offline;
mod record;
pub mod sequential;
mod sweep;
#[cfg(test)]
mod tests;
mod timeline;
mod watcher;
mod wire;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::{WatchRequest, WatchResponse};
use prost_reflect::MethodDescriptor;
use tonic::Status;

pub use self::caller::Caller;
pub use self::check::{Options, Problem, check};
pub use self::check_limits::{ClientLimit, LimitSubject, Resource};
pub use self::generate::{PASSWORDS, draw_request};
pub use self::limits::Limits;
pub use self::offline::{Offline, edit_messages};
pub use self::sweep::LASTING_TTL;
pub use self::timeline::{Entry, Moment, Timeline};
pub use self::wire::call;
use crate::history::Micros;
use crate::model::{Command, Store};

/// A time, and how far the log was applied then.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Position {
    pub time: Micros,
    /// The index that the called member had certainly applied.
    pub local: u64,
    /// The highest index that any member had applied.
    pub committed: u64,
    /// How often a quorum has confirmed a leader for reads.
    pub confirmations: u64,
}

/// Whether a command changes the state, or why it is refused.
pub type Prediction = Result<bool, Error>;

/// A method, the changed field of its request, and the prediction with the text of an error.
type Variation = (&'static str, String, Result<bool, &'static str>);

/// The committed log of a running cluster.
pub trait Log: Clone + Send + Sync + 'static {
    fn position(&self, member: usize) -> Position;

    /// Shows the model after the last entry.
    fn look<T>(&self, look: impl FnOnce(&Store) -> T) -> T;

    /// What the last of these commands would do, if they followed the last entry.
    fn predict(&self, commands: &[Command]) -> Prediction;

    /// Reports a successful call, before its last position is taken.
    fn succeeded(&self, _command: Command, _response: &[u8]) {}
}

#[derive(Debug, Clone)]
enum Credential {
    None,
    Certificate(&'static str),
    Token(Arc<Token>),
}

#[derive(Debug)]
struct Token {
    user: String,
    text: String,
    requested: Position,
    received: Position,
    /// The last auth revision at which the token can have been issued.
    auth_revision: u64,
}

impl Token {
    fn is_signed(&self) -> bool {
        self.text.matches('.').count() == 2
    }
}

impl Credential {
    fn user(&self) -> Option<&str> {
        match self {
            Self::None => None,
            Self::Certificate(user) => Some(user),
            Self::Token(token) => Some(&token.user),
        }
    }

    fn token(&self) -> Option<&Token> {
        match self {
            Self::Token(token) => Some(token),
            Self::None | Self::Certificate(_) => None,
        }
    }
}

#[derive(Debug, Clone)]
struct Call {
    method: &'static MethodDescriptor,
    request: Bytes,
    credential: Credential,
    member: usize,
    begin: Position,
    end: Position,
    /// Whether the caller received the answer through a tiny window.
    is_slow: bool,
    /// `None` if the caller stopped waiting.
    answer: Option<Result<Bytes, Status>>,
}

#[derive(Debug)]
struct WatchStream {
    credential: Credential,
    member: usize,
    opened: Position,
    messages: Vec<(Position, WatchMessage)>,
}

#[derive(Debug)]
enum WatchMessage {
    Sent(WatchRequest),
    Received(WatchResponse),
    /// The client has waited for a response since this position, and none has arrived.
    Silence(Position),
}

/// The calls and watch streams of all callers. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Calls(Arc<Mutex<Recorded>>);

#[derive(Debug, Default)]
struct Recorded {
    calls: Vec<Call>,
    streams: Vec<WatchStream>,
    probes: Vec<health::Probe>,
    /// Old tokens stay, because the store must refuse them.
    tokens: Vec<Arc<Token>>,
    /// How often callers have chosen each.
    variations: BTreeMap<Variation, u64>,
}

impl Calls {
    /// The number of calls with a response, and of those with an error.
    pub fn count(&self) -> (usize, usize) {
        let recorded = self.lock();
        let answers = recorded.calls.iter().filter_map(|call| call.answer.as_ref());
        let responses = answers.clone().filter(|answer| answer.is_ok()).count();
        (responses, answers.count() - responses)
    }

    fn lock(&self) -> MutexGuard<'_, Recorded> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
