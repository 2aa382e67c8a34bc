//! Tests the checkers: they find every violation in a bad history, and accept a similar legal history.

mod metamorphic;
mod search;
mod size;
mod support;

mod audit;
mod consensus;
mod durability_and_convergence;
mod election;
mod guarantees;
mod lease;
mod local_state;
mod lock;
mod maintenance_and_access;
mod membership;
mod serializable_reads;
mod strict_serializability;
mod watch;
