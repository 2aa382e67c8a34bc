//! A member with a scratch folder, for tests that run many commands.

#![expect(clippy::disallowed_methods, reason = "the tools under test use real files and clocks")]

use std::time::Duration;

use detcd_ctl::failure::Failure;
use detcd_node::config::Config;
use detcd_node::runtime::tokio::DirectoryDisk;
use futures_util::future::join_all;
use tempfile::TempDir;

use crate::member::{self, Port};

/// Dropping this value removes the folder. The member ends with the runtime of the test.
pub(crate) struct Fixture {
    pub(crate) endpoint: String,
    node: detcd_embed::Member,
    pub(crate) folder: TempDir,
    config: Config,
    port: Port,
}

impl Fixture {
    pub(crate) async fn start() -> Self {
        Self::start_with(|_| ()).await
    }

    /// Starts a member whose cluster has another id than that of [`Self::start`].
    pub(crate) async fn start_other() -> Self {
        Self::start_with(|config| config.initial_cluster_token = "other".to_owned()).await
    }

    pub(crate) async fn start_with(change: impl FnOnce(&mut Config)) -> Self {
        let (port, folder) = (Port::any(), TempDir::new().unwrap());
        let mut config = Config {
            listen_client_urls: vec![port.url()],
            // Do not advertise the default `localhost:2379`: a tool could follow it to an unrelated server.
            advertise_client_urls: vec!["http://127.0.0.1:0".to_owned()],
            bcrypt_cost: 4,
            ..detcd_embed::on_free_ports()
        };
        change(&mut config);
        let node = member::start_with(folder.path(), config.clone()).await.unwrap();
        Self { endpoint: node.client_addresses()[0].clone(), node, folder, config, port }
    }

    /// Stops the member and starts it again on its port.
    pub(crate) async fn restarted(self) -> Self {
        detcd_embed::stop(self.node).await;
        let data_dir = self.folder.path();
        // `stop` does not join openraft's state machine task, which holds the disk. The listener can also outlive the
        // member: a child process of another test holds a copy of it between `fork` and `exec`.
        let is_free =
            async || self.port.is_free() && DirectoryDisk::open(&data_dir.join("member")).is_ok();
        until("the port and the directory are free", is_free).await;
        Self { node: member::start_with(data_dir, self.config.clone()).await.unwrap(), ..self }
    }

    /// Starts the members `NAME-a`, `NAME-b` and `NAME-c` of one cluster. The ports must outlive them.
    pub(crate) async fn start_three(name: &str, ports: &[Port; 6]) -> Vec<Self> {
        let urls = &ports.each_ref().map(Port::url);
        let names = &["a", "b", "c"].map(|letter| format!("{name}-{letter}"));
        let starting = (0..3).map(|at| {
            Self::start_with(move |config| {
                config.name.clone_from(&names[at]);
                config.initial_cluster =
                    [0, 1, 2].map(|at| format!("{}={}", names[at], urls[at])).join(",");
                config.listen_peer_urls = vec![urls[at].clone()];
                config.initial_advertise_peer_urls = vec![urls[at].clone()];
                config.listen_client_urls = vec![urls[at + 3].clone()];
                config.advertise_client_urls = vec![urls[at + 3].clone()];
            })
        });
        join_all(starting).await
    }

    pub(crate) async fn output(&self, line: &[&str]) -> Result<String, Failure> {
        member::output(&self.endpoint, line).await
    }

    /// Runs the words of `line`. Returns the exit code, and the output followed by the error.
    pub(crate) async fn outcome(&self, line: &str) -> (u8, String) {
        let words: Vec<&str> = ["--command-timeout=60s", "--dial-timeout=60s"]
            .into_iter()
            .chain(line.split(' '))
            .collect();
        let mut printed = String::new();
        let mut say = |text: &[u8]| printed += str::from_utf8(text).unwrap();
        match member::ctl(&self.endpoint, &words, &mut say).await {
            Ok(()) => (0, printed),
            Err(failure) => (failure.code, printed + &failure.text.unwrap_or_default()),
        }
    }

    pub(crate) async fn run(&self, line: &str) -> String {
        let (code, text) = self.outcome(line).await;
        assert_eq!(code, 0, "{line}: {text}");
        text
    }

    pub(crate) async fn run_all(&self, lines: &[&str]) {
        for line in lines {
            self.run(line).await;
        }
    }

    pub(crate) async fn fails(&self, line: &str, expected_code: u8, part: &str) {
        let (code, text) = self.outcome(line).await;
        assert!(code == expected_code && text.contains(part), "{line}: code {code}: {text}");
    }

    /// Enables authentication with two users, `root` and `app`. Both have the password `p`; `app` may use only `/app/`.
    pub(crate) async fn enable_auth(&self) {
        self.run_all(&[
            "user add root:p",
            "user add app:p",
            "role add app",
            "role grant-permission app readwrite /app/ --prefix",
            "user grant-role app app",
            "auth enable",
        ])
        .await;
    }

    pub(crate) fn file(&self, name: &str, text: &str) -> String {
        write(&self.folder, name, text)
    }

    pub(crate) async fn stop(self) {
        detcd_embed::stop(self.node).await;
    }
}

/// Writes a file and returns its path.
pub(crate) fn write(folder: &TempDir, name: &str, text: &str) -> String {
    let path = folder.path().join(name);
    std::fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Waits until `holds` returns true. Fails after at least a minute.
pub(crate) async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    for _ in 0..3_000 {
        if holds().await {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("never became true: {what}");
}
