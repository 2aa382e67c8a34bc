//! Sets the global allocator of a program that links this package.
//!
//! The allocator is generic, so it gets the optimisation level of the package that declares it. `scenarios` is not
//! optimised, so declaring the allocator there would slow down every allocation.

use mimalloc::MiMalloc;
use tracking_allocator::Allocator;

/// A simulated cluster makes thousands of allocations per request on one thread, which mimalloc handles best. The
/// `Allocator` wrapper counts each member's allocations in runs that check memory use.
#[global_allocator]
static ALLOCATOR: Allocator<MiMalloc> = Allocator::from_allocator(MiMalloc);
