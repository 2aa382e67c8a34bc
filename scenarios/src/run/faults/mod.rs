//! Injects, records and heals faults.

pub(super) mod data_corruption;
pub(super) mod discovery;
pub(super) mod disk_call_faults;
pub(super) mod fault_log;
pub(super) mod fault_sites;
pub(super) mod healing;
pub(super) mod late_founder;
pub(super) mod link_faults;
pub(super) mod machine_faults;
pub(super) mod misdirected_writes;
pub(super) mod partitions;
pub(super) mod power_loss_in_write;
pub(super) mod shutdown;
