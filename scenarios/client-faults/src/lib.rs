//! Injects faults into the calls of etcd clients, and checks how the clients react.
//!
//! An [`Injector`] sits between the clients and a cluster. `detcd-faults` puts it in front of real members, and
//! `detcd-sim` puts it into the channels of simulated programs. It spawns no task and needs only tokio's timers.
//! `docs/reference/client-faults.md` describes the faults and the checks.

mod call;
mod frames;
mod injector;
mod key_range;
mod language;
mod monitor;
pub mod random;
mod upstream;

pub use self::injector::{Ends, Injector, Ongoing, Outcome};
pub use self::language::{
    CallError, CallKind, ClientFault, ClientFaultKind, Condition, Effect, Filter, Promise, Trigger,
    WatchEnd, ordinal,
};
pub use self::monitor::{CallRecord, Check, Conduct, FaultRecord, Habits, Journal, Monitor};
pub use self::upstream::Upstream;
