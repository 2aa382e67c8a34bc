//! `cargo sim`: simulates clusters under faults and checks the results.

use mimalloc::MiMalloc;
use tracking_allocator::Allocator;

/// A simulated cluster makes thousands of allocations per request on one thread, which mimalloc handles best. The
/// `Allocator` wrapper counts each member's allocations in runs that check memory use.
#[global_allocator]
static ALLOCATOR: Allocator<MiMalloc> = Allocator::from_allocator(MiMalloc);

fn main() -> std::process::ExitCode {
    scenarios::cli::main()
}
