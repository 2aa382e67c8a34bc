//! `cargo sim`: simulates clusters under faults and checks the results.

use sim_allocator as _;

fn main() -> std::process::ExitCode {
    scenarios::cli::main()
}
