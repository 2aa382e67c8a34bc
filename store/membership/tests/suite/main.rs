//! Tests of founding, joining and membership changes in a simulated cluster.

mod bootstrap;
mod membership;
