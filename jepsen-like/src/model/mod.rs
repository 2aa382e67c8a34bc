//! The reference model computes the answers of a correct store. It follows only the rules of the
//! API and shares no code with the store.
//!
//! A [`Store`] has all state. Its [`State`] has the keys with every change, so any past revision can be read and
//! changes can be undone. A compaction forbids reads but removes nothing, so memory grows with the changes.

mod difference;
mod lease;
mod lock;
mod read;
mod span;
mod state;
mod step;
mod store;
mod valid;

pub use difference::difference;
pub use read::Unanswerable;
pub use span::Span;
pub use state::{Change, Savepoint, State};
pub use store::{Accounts, Command, Grant, Requester, Store, Tables};
pub(crate) use store::{Answer, Effect, is_from_proxy};
pub use valid::{Invalid, OPERATIONS_MAX, validate};

#[deprecated(note = "use `Savepoint`")]
pub type Mark = Savepoint;
