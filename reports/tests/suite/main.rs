//! The integration tests of this package, as one program.

mod contracts;
mod layers;
mod merge;
mod pages;
mod size;
