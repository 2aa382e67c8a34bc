//! The workload: clients send requests, watch keys, and record everything.
//!
//! Each client has its own machine, a [`World`], and uses gRPC. Every random choice depends only on the seed, the
//! client and the number of its request.
//!
//! Clients are not told which faults are active. They only record responses, which `checker`
//! verifies.

mod access;
mod aftermath;
mod caretaker;
mod client;
pub mod convert;
mod crew;
mod election_calls;
mod endpoints;
mod generate;
mod holder;
mod knowledge;
mod lease_calls;
mod locker;
mod login;
mod mix;
mod observer;
mod operator;
mod plan;
mod recorder;
mod refusal;
mod rounds;
mod session;
mod stop;
mod stream;
mod version;
mod watcher;
mod world;

pub use self::access::{Administrator, User, set_up};
pub use self::aftermath::Missed;
pub use self::caretaker::{Caretaker, fill};
pub use self::client::{Client, burst};
pub use self::crew::{Crew, Tasks};
pub use self::endpoints::Endpoints;
pub use self::holder::{Holder, grant_many};
pub use self::knowledge::Knowledge;
pub use self::locker::{Locker, Wanted};
pub use self::login::Login;
pub use self::mix::Mix;
pub use self::observer::Observer;
pub use self::operator::{Ask, Asked, Operator};
pub use self::plan::Workload;
pub use self::recorder::{Recorder, SavedSnapshot, Tally};
pub use self::rounds::{RealWorld, Round, Rounds};
pub use self::session::Session;
pub use self::stop::StopSign;
pub use self::version::Version;
pub use self::watcher::{Habit, Progress, Watcher};
pub use self::world::{Channel, Elapsed, WINDOW_BYTES, World};
