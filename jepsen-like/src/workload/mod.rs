//! The workload: clients send requests, watch keys, and record everything.
//!
//! Each client has its own machine, a [`World`], and uses gRPC. Every random choice depends only on the seed, the
//! client and the number of its request.
//!
//! Clients are not told which faults are active. They only record responses, which `checker`
//! verifies.

mod access;
mod client;
pub mod convert;
mod election_calls;
mod election_observer;
mod endpoints;
mod etcd_bugs;
mod final_checks;
mod generate;
mod knowledge;
mod lease_calls;
mod lease_holder;
mod locker;
mod login;
mod maintenance;
mod membership;
mod mix;
mod plan;
mod range_stream;
mod recorder;
mod refusal;
pub mod requests;
mod rounds;
mod session;
mod start_clients;
mod stop;
mod user_requests;
mod version;
mod watcher;
mod world;

pub use self::access::{Administrator, User, set_up};
pub use self::client::{Client, burst};
pub use self::election_observer::Observer;
pub use self::endpoints::Endpoints;
pub use self::final_checks::Missed;
pub use self::generate::everything;
pub use self::knowledge::Knowledge;
pub use self::lease_holder::{Holder, grant_many};
pub(crate) use self::locker::is_locker_name;
pub use self::locker::{Locker, Wanted};
pub use self::login::Login;
pub use self::maintenance::{
    MaintenanceSession, MaintenanceSession as Caretaker, fill, fill_until,
};
pub use self::membership::{Ask, Asked, Operator};
pub use self::mix::Mix;
pub use self::plan::Workload;
pub use self::recorder::{Recorder, SavedSnapshot, Tally};
pub use self::refusal::{End, end_of, is_beyond_limit};
pub use self::rounds::{RealWorld, Round, Rounds};
pub use self::session::Session;
pub use self::start_clients::{ClientSetup, Tasks};
pub use self::stop::StopSign;
pub use self::version::Version;
pub use self::watcher::{Progress, Watcher, WatcherMode};
pub use self::world::{Channel, Elapsed, WINDOW_BYTES, World};

#[deprecated(note = "use `ClientSetup`")]
pub type Crew<M> = ClientSetup<M>;
#[deprecated(note = "use `WatcherMode`")]
pub type Habit = WatcherMode;
