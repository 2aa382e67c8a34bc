//! Helpers that build test histories, either event by event or at random from the reference model.
#![allow(unreachable_pub, reason = "the modules belong to one test program")]

pub mod builder;
pub mod generator;
