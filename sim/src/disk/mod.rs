//! A simulated disk that loses unsynced data when power is lost.
//!
//! A [`SimDisk`] belongs to a machine. Each process gets a [`Mount`], which fails after that process has ended.
//!
//! Fault model, in addition to the contract of [`detcd_node::runtime::Disk`]:
//! - Killing a process loses no data, because the operating system keeps its writes.
//! - When power is lost, each 512-byte sector written since the last sync of its file survives or not, independently.
//!   A sector that was written several times may keep any of these versions.
//!   A `set_len` survives completely or not at all, but an append may survive in part. Unsynced creations, renames and
//!   removals may be lost. If one is lost, so are all later changes to the same file name.
//! - A sync may fail. Its data can still be read but never becomes durable, not even by a later successful sync. A
//!   sync may also succeed without effect, or take long. Power may be lost during any operation.
//! - Any call may fail, the disk may be full, sectors may become unreadable, bits may flip, and a write may land in
//!   the wrong place of its file. The disk records misdirected writes.
//! - The disk counts its calls by kind of call and kind of file, and the injected faults by [`Site`].
//!
//! The disk treats the content of files as opaque bytes.

mod call;
mod crash;
mod crash_images;
mod device;
mod directory;
mod fault;
mod fault_sites;
mod misdirected_writes;
mod mount;
mod state;
mod timing;
mod torn_writes;

pub use self::call::Call;
pub use self::crash_images::CrashImage;
pub use self::device::SimDisk;
pub use self::fault::{Aim, Faults, Files, Stall, Times};
pub use self::fault_sites::{Site, Strike, files_like};
pub use self::misdirected_writes::Astray;
pub use self::mount::Mount;
pub use self::state::Counters;
pub use self::timing::Timing;

/// The size of a sector, which is the unit that survives a power loss completely or not at all.
pub const SECTOR_BYTES: u64 = 512;
