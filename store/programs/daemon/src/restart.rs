//! Runs the program anew with the same process id, which needs no supervisor.

use std::env;
use std::ffi::OsStr;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use detcd_node::runtime::Runtime as _;
use detcd_node::runtime::tokio::TokioRuntime;

use crate::settings::Invocation;

/// How many milliseconds mimalloc keeps freed memory. It reads this before `main`, and its setter is unsafe.
const PURGE_DELAY: &str = "MIMALLOC_PURGE_DELAY";
const SMALL_LIMIT_BYTES: u64 = 256 << 20;

/// Under a small limit, makes the allocator return freed memory at once. The usual delay of 100 ms
/// saves page faults.
pub(crate) fn fit_allocator() {
    if env::var_os(PURGE_DELAY).is_none()
        && TokioRuntime::memory_limit().is_some_and(|limit| limit <= SMALL_LIMIT_BYTES)
    {
        let variables = env::vars_os().chain([(PURGE_DELAY.into(), "0".into())]);
        _ = restart((env::args_os().collect(), variables.collect()));
        // The program also works with the default, but the failed attempt has made SIGPIPE fatal.
        _ = signal_hook::flag::register(signal_hook::consts::SIGPIPE, Arc::default());
    }
}

/// Returns only on failure.
pub(crate) fn restart((arguments, variables): Invocation) -> io::Error {
    let mut arguments = arguments.into_iter();
    let name = arguments.next().unwrap_or_default();
    match program(&name) {
        Ok(path) => {
            Command::new(path).arg0(name).args(arguments).env_clear().envs(variables).exec()
        }
        Err(error) => error,
    }
}

/// Prefers the link through which the program was started, because it names the process, for example for `pkill etcd`.
fn program(name: &OsStr) -> io::Result<PathBuf> {
    let (own, search_path) = (env::current_exe()?, env::var_os("PATH").unwrap_or_default());
    let mut links = env::split_paths(&search_path)
        .chain([".".into()])
        .map(|it| Path::new(".").join(it).join(name));
    Ok(links.find(|link| link.canonicalize().is_ok_and(|it| it == own)).unwrap_or(own))
}
