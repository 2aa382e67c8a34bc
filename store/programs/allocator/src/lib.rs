//! mimalloc with the settings of `build.rs`. Only programs use this package, because it replaces any other mimalloc.

pub use mimalloc::MiMalloc;
