//! The interface between a member and the outside world: clock, network and disk.
//!
//! The node takes [`Runtime`] as its only type parameter, because openraft requires a runtime type. It receives
//! [`Network`] and [`Disk`] as objects when it starts. [`tokio`] contains the production implementations; the simulator
//! has its own. No other code in this package may use time, randomness, threads, files or sockets.

mod disk;
mod forward_writes;
mod network;
mod process;
pub mod stop;
pub mod tasks;
pub mod tokio;

use std::fmt::Debug;
use std::time::Duration;

use openraft_rt::AsyncRuntime;

pub use self::disk::WAL_PREFIX;
pub use self::disk::{Disk, File, copy_file, stored_name};
pub use self::network::{ByteStream, Connection, Listener, Network, UNIX_PREFIX};
pub use self::process::Process;

/// Time, entropy and tasks.
///
/// Fault model: the monotonic clock ([`AsyncRuntime::Instant`]) of a member never goes back, but its rate may drift,
/// and clocks of members differ. The wall clock may step in both directions, so correctness must not depend on it. A
/// task may be delayed for any time between two polls.
pub trait Runtime:
    AsyncRuntime + Copy + Default + Eq + Ord + Send + Sync + Debug + 'static
{
    /// Time since the Unix epoch. Use it only for display and for tokens, never where safety depends on it.
    fn wall_clock() -> Duration;

    /// Returns a random number. In production it must be unpredictable, because tokens and TLS use it.
    fn random_u64() -> u64;

    /// Runs blocking work, such as disk access, without blocking other tasks.
    ///
    /// The work is completed even if the returned future is dropped.
    fn blocking<T: Send + 'static>(
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = T> + Send;

    /// Lets other tasks run between two chunks of long work.
    fn yield_now() -> impl Future<Output = ()> + Send;

    /// Returns the resource usage of this process, or `None` if the runtime cannot measure it.
    fn process() -> Option<Process> {
        None
    }

    /// Returns how many bytes of memory this process may use, or `None` if the runtime cannot tell.
    fn memory_limit() -> Option<u64> {
        None
    }

    /// Returns how many more bytes this process could use now, or `None` if the runtime cannot tell.
    fn free_memory() -> Option<u64> {
        None
    }
}
