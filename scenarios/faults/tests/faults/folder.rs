//! Calls `detcd-faults run` in a temporary folder, with programs in Bash.

use std::fs;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

/// `post ROUTE BODY` calls the JSON gateway at `$url`, and `put` writes the key `a`.
pub(crate) const PRELUDE: &str = r#"url=$ETCD_ENDPOINTS
send() { exec 3<>"/dev/tcp/127.0.0.1/${url##*:}" && printf 'POST /v3/%s HTTP/1.0\r\nContent-Length: %s\r\n\r\n%s' $1 ${#2} "$2" >&3; }
post() { send "$@" && cat <&3; }
put() { post kv/put '{"key":"YQ=="}' | grep '200 OK' >/dev/null; }
"#;

/// The flags for a single run with the folder's script.
pub(crate) const ONCE: &str = "--seeds 0 --shrink 0s --replays 0 --script script";

pub(crate) struct Folder {
    folder: TempDir,
    option: Option<String>,
}

impl Folder {
    pub(crate) fn with_script(script: impl AsRef<[u8]>) -> Self {
        let folder = TempDir::new().unwrap();
        fs::create_dir(folder.path().join("tmp")).unwrap();
        fs::write(folder.path().join("script"), script).unwrap();
        Self { folder, option: None }
    }

    /// Gives every run a flag whose value may have spaces.
    pub(crate) fn with_option(self, flag: &str, value: &str) -> Self {
        Self { option: Some(format!("{flag}={value}")), ..self }
    }

    pub(crate) fn command(&self, flags: &str, program: &str) -> Command {
        let mut command = Command::new(crate::PROGRAM);
        command.args(["run", "--members=1", "--report-dir=out"]).args(flags.split_whitespace());
        command.args(&self.option).args(["--", "bash", "-c", &format!("{PRELUDE}{program}")]);
        command
    }

    #[track_caller]
    pub(crate) fn run(&self, flags: &str, program: &str, code: i32, wanted: &str) -> String {
        self.expect(&mut self.command(flags, program), code, wanted)
    }

    #[track_caller]
    pub(crate) fn expect(&self, command: &mut Command, code: i32, wanted: &str) -> String {
        let temporary = self.path().join("tmp");
        let output = command.current_dir(self.path()).env("TMPDIR", &temporary).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            output.status.code() == Some(code) && text.contains(wanted),
            "{}: {text}",
            output.status
        );
        assert_eq!(fs::read_dir(temporary).unwrap().count(), 0, "temporary files remain");
        text
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path().join(name)).unwrap()
    }
}
