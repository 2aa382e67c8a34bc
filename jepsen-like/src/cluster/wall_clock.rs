//! Steps the wall clock of one member with libfaketime. The clock of the machine is never changed.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{fs, io};

const LIBRARY: &str = "faketime/libfaketimeMT.so.1";

/// The libfaketime library, if it is installed and the dynamic loader preloads it into `program`.
pub(super) fn library_for(program: &Path) -> Result<PathBuf, String> {
    let multiarch = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
    let folders = [&multiarch, "/usr/lib64", "/usr/lib", "/usr/local/lib"];
    let library =
        folders.iter().map(|folder| Path::new(folder).join(LIBRARY)).find(|it| it.exists());
    let library = library.ok_or("libfaketime is not installed")?;
    // With `LD_TRACE_LOADED_OBJECTS`, the loader lists the libraries instead of running the program.
    let listed = Command::new(program)
        .arg("--version")
        .env("LD_PRELOAD", &library)
        .env("LD_TRACE_LOADED_OBJECTS", "1")
        .stdin(Stdio::null())
        .output();
    if listed.is_ok_and(|listed| String::from_utf8_lossy(&listed.stdout).contains(LIBRARY)) {
        Ok(library)
    } else {
        Err("libfaketime cannot be loaded into the server, which may be a static program"
            .to_owned())
    }
}

/// A wall clock with an offset. The member reads the offset from a file once a second.
#[derive(Debug)]
pub(super) struct WallClock {
    library: PathBuf,
    file: PathBuf,
}

impl WallClock {
    pub(super) fn new(library: &Path, file: PathBuf) -> io::Result<Self> {
        let clock = Self { library: library.to_owned(), file };
        clock.set_offset(0)?;
        Ok(clock)
    }

    pub(super) fn set_offset(&self, seconds: i64) -> io::Result<()> {
        // The rename keeps the member from reading a partly written file.
        let draft = self.file.with_extension("new");
        fs::write(&draft, format!("{seconds:+}\n"))?;
        fs::rename(draft, &self.file)
    }

    /// A command prefix that makes a program use this clock. As with a real step, the monotonic clock is unaffected.
    pub(super) fn prefix(&self) -> Vec<String> {
        vec![
            "env".to_owned(),
            format!("LD_PRELOAD={}", self.library.display()),
            format!("FAKETIME_TIMESTAMP_FILE={}", self.file.display()),
            "FAKETIME_CACHE_DURATION=1".to_owned(),
            "FAKETIME_DONT_FAKE_MONOTONIC=1".to_owned(),
            "NO_FAKE_STAT=1".to_owned(),
        ]
    }
}

/// Removes the shared memory that libfaketime leaves behind when a signal ends `process`. A later process with the same
/// id could not start otherwise.
pub(super) fn clean_up_after(process: u32) {
    for name in ["faketime_shm", "sem.faketime_sem"] {
        // The files are missing after a normal exit.
        let _ = fs::remove_file(format!("/dev/shm/{name}_{process}"));
    }
}
