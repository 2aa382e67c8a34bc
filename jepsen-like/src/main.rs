//! Tests a real cluster: [`command`] starts a [`cluster`] of processes, injects [`faults`], and writes a page.

mod backups;
mod cluster;
mod command;
mod faults;
mod percentiles;
mod trials;

fn main() -> std::process::ExitCode {
    command::main()
}
