//! `detcdutl`, which works on snapshot files and data directories without a running member.

use std::ffi::OsStr;
use std::path::Path;
use std::process::ExitCode;

use detcd_ctl::failure::Failure;
use detcd_ctl::offline::{self, cli::Cli};
use detcd_ctl::{output, progress};

/// glibc's allocator is slow with the millions of small allocations of a large snapshot's index.
#[global_allocator]
static ALLOCATOR: detcd_allocator::MiMalloc = detcd_allocator::MiMalloc;

fn main() -> ExitCode {
    let mut given = std::env::args_os();
    // Use the name in `argv[0]`, because the tool may be called through a link named `etcdutl`.
    let program = given.next().unwrap_or_default();
    let program = Path::new(&program).file_name().unwrap_or(OsStr::new("detcdutl"));
    let done = Cli::of_program(&program.to_string_lossy(), given).and_then(|cli| in_tokio(&cli));
    match done.and_then(|text| output::write(&mut std::io::stdout().lock(), &text)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => ExitCode::from(failure.tell()),
    }
}

fn in_tokio(cli: &Cli) -> Result<Vec<u8>, Failure> {
    progress::hide_for(&cli.write_out);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| Failure::error(error.to_string()))?.block_on(offline::run(cli))
}
