//! A member with a scratch folder, for tests that run many commands.

#![expect(clippy::disallowed_methods, reason = "the tools under test read real files")]

use std::path::PathBuf;

use detcd_node::config::Config;
use detcd_node::node::Node;
use detcd_node::runtime::tokio::TokioRuntime;
use futures_util::future::join_all;

use crate::member::{self, Port};

pub(crate) struct Fixture {
    pub(crate) endpoint: String,
    folder: PathBuf,
    node: Node<TokioRuntime>,
}

impl Fixture {
    pub(crate) async fn start(name: &str) -> Self {
        Self::start_with(name, |_| ()).await
    }

    pub(crate) async fn start_with(name: &str, change: impl FnOnce(&mut Config)) -> Self {
        let any_port = vec!["http://127.0.0.1:0".to_owned()];
        let mut config = Config {
            listen_client_urls: any_port.clone(),
            // Do not advertise the default `localhost:2379`: a tool could follow it to an unrelated server.
            advertise_client_urls: any_port.clone(),
            listen_peer_urls: any_port,
            initial_cluster_token: name.to_owned(),
            bcrypt_cost: 4,
            ..Config::default()
        };
        change(&mut config);
        let folder = member::directory(name);
        let node = member::start_with(&folder, config).await.unwrap();
        Self { endpoint: node.client_addresses()[0].clone(), folder, node }
    }

    /// Starts the members `NAME-a`, `NAME-b` and `NAME-c` of one cluster. The ports must outlive them.
    pub(crate) async fn start_three(name: &str, ports: &[Port; 6]) -> Vec<Self> {
        let urls = &ports.each_ref().map(Port::url);
        let names = &["a", "b", "c"].map(|letter| format!("{name}-{letter}"));
        let starting = (0..3).map(|at| {
            Self::start_with(&names[at], move |config| {
                config.name.clone_from(&names[at]);
                config.initial_cluster_token = name.to_owned();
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

    /// Writes a file and returns its path.
    pub(crate) fn file(&self, name: &str, text: &str) -> String {
        let path = self.folder.join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    }

    pub(crate) async fn stop(self) {
        detcd_embed::stop(self.node).await;
        std::fs::remove_dir_all(self.folder).unwrap();
    }
}
