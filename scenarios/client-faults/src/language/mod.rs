//! The words that this package adds to the scenario language.

mod call_error;
mod condition;
mod fault;
mod trigger;

pub use self::call_error::CallError;
pub use self::condition::{Condition, Promise};
pub use self::fault::{ClientFault, ClientFaultKind, Effect, WatchEnd};
pub use self::trigger::{CallKind, Filter, Trigger, ordinal};
