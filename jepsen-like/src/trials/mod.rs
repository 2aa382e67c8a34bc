//! Trials of a cluster that must look after itself: careless clients, damaged files and lost disks.
//!
//! Unlike a scheduled fault, a trial waits for a healthy cluster, because it could otherwise destroy the last copy of
//! a write. All writes of a trial are part of the round's history.

mod bulk;
mod careless;
mod clients;
pub(crate) mod damage;
mod polite;
mod record;

pub(crate) use self::bulk::{Bulk, Row};
pub(crate) use self::careless::Careless;
pub(crate) use self::clients::{Clients, LIMIT, PATIENCE, eventually};
pub(crate) use self::record::{Record, Trial};

/// The bulk data exceeds this budget. The small cache makes reads reach the damaged blocks.
pub(crate) const SERVER_FLAGS: [&str; 2] =
    ["--memory-budget-bytes=16777216", "--cache-bytes=1048576"];

/// The trials that each round begins with.
#[derive(clap::Args, Debug, Clone, Copy)]
pub(crate) struct Trials {
    /// Begins each round with clients that overload a member (only detcd).
    #[arg(long)]
    pub(crate) careless_clients: bool,
    /// Damages blocks of running members and the log of a stopped member in each round (only detcd).
    #[arg(long)]
    pub(crate) damaged_files: bool,
    /// Empties the data directory of a member in each round (only detcd).
    #[arg(long)]
    pub(crate) lost_disks: bool,
}

impl Trials {
    pub(crate) fn any(self) -> bool {
        self.careless_clients || self.need_peers()
    }

    pub(crate) fn need_peers(self) -> bool {
        self.damaged_files || self.lost_disks
    }

    pub(crate) fn flags(self) -> impl Iterator<Item = &'static str> {
        let flags = [
            (self.careless_clients, "--careless-clients"),
            (self.damaged_files, "--damaged-files"),
            (self.lost_disks, "--lost-disks"),
        ];
        flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag))
    }
}
