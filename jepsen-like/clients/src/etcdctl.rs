//! Runs an unmodified `etcdctl`.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use launcher::Process;

/// Shell helpers: `eventually CMD` retries until CMD succeeds and prints its final output; `not CMD` inverts the exit
/// status.
const WORDS: &str = r#"
etcdctl() { "$BINARY" "$@"; }
not() { ! "$@" > /dev/null; }
eventually() {
    attempts=0
    until printed=$("$@" 2> /dev/null); do
        attempts=$((attempts + 1))
        if [ $attempts -ge 200 ]; then "$@"; return; fi
        sleep 0.3
    done
    [ -z "$printed" ] || printf '%s\n' "$printed"
}
"#;

/// Any version of etcd's own `etcdctl`.
#[derive(Debug, Clone)]
pub struct Etcdctl {
    binary: PathBuf,
}

impl Etcdctl {
    pub fn at(binary: &Path) -> Self {
        Self { binary: binary.to_owned() }
    }

    /// Uses the binary in `ETCDCTL`, or the first `etcdctl` in `PATH`. Returns `None` if
    /// `DETCD_NO_ETCDCTL` is 1.
    ///
    /// # Panics
    ///
    /// If there is no such binary.
    pub fn find() -> Option<Self> {
        if std::env::var("DETCD_NO_ETCDCTL").is_ok_and(|value| value == "1") {
            eprintln!("nothing is tested: DETCD_NO_ETCDCTL=1");
            return None;
        }
        if let Some(named) = std::env::var_os("ETCDCTL") {
            let binary = PathBuf::from(named);
            assert!(binary.is_file(), "ETCDCTL is {}, which is no file", binary.display());
            return Some(Self { binary });
        }
        let path = std::env::var_os("PATH").unwrap_or_default();
        let found = std::env::split_paths(&path).map(|folder| folder.join("etcdctl"));
        let Some(binary) = found.into_iter().find(|binary| binary.is_file()) else {
            panic!(
                "there is no etcdctl in PATH: install it (Debian: etcd-client), \
                 name one in ETCDCTL, or set DETCD_NO_ETCDCTL=1 to do without these tests"
            );
        };
        Some(Self { binary })
    }

    /// Returns a shell in which `etcdctl` is this binary. The commands connect to `endpoint`,
    /// unless the script sets `--endpoints`.
    fn shell(&self, script: &str, endpoint: &str) -> Command {
        let mut shell = Command::new("sh");
        shell.args(["-c", script]).env("BINARY", &self.binary).env("ETCDCTL_API", "3");
        shell.env_remove("ETCDCTL_ENDPOINTS").env_remove("ETCDCTL").stdin(Stdio::null());
        // etcdctl fails if both `--endpoints` and `ETCDCTL_ENDPOINTS` are set.
        if !script.contains("--endpoints") {
            shell.env("ETCDCTL_ENDPOINTS", endpoint);
        }
        shell
    }

    pub fn run(&self, line: &str, endpoint: &str) -> Output {
        self.shell(&format!("{WORDS} {line}"), endpoint).output().expect("there is a shell")
    }

    /// Starts `etcdctl` in the background and redirects its stdout to `file`.
    pub fn start(&self, arguments: &str, endpoint: &str, file: &Path) -> Running {
        let output = File::create(file).expect("the file can be created");
        let script = format!("exec \"$BINARY\" {arguments}");
        let mut shell = self.shell(&script, endpoint);
        let child = Process::spawn(shell.stdout(output).stderr(Stdio::inherit()));
        Running { child: child.expect("there is a shell"), output: file.to_owned() }
    }
}

/// An `etcdctl` process in the background, which is killed when this value is dropped.
#[derive(Debug)]
pub struct Running {
    child: Process,
    output: PathBuf,
}

impl Running {
    pub fn printed(&self) -> String {
        std::fs::read_to_string(&self.output).unwrap_or_default()
    }

    pub fn runs(&mut self) -> bool {
        self.child.try_wait().expect("the child's status can be read").is_none()
    }
}
