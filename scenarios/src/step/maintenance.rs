//! Defines the maintenance requests that a plan can contain.

use scenario_language::named;

named! {
    pub enum Maintenance {
        Defragment = "defragment",
        /// Downloads a snapshot, which is restored at the end of the run.
        SaveSnapshot = "save-snapshot",
        /// Hashes the key space. All selected members hash the same revision.
        Hash = "hash",
        ListAlarms = "list-alarms",
        /// Disarms every alarm.
        Disarm = "disarm",
        /// Raises the CORRUPT alarm for the member.
        RaiseCorrupt = "raise-corrupt",
    }
}
