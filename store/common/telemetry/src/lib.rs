//! Helpers for Prometheus metrics and log lines.

pub mod meter;
pub mod printable;
pub mod throttle;
pub mod throttle_by_cause;
