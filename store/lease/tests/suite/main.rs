//! Tests of leases in a simulated cluster.

mod lease;
