//! Starts a member with real files and sockets for a test.

use std::sync::Arc;

use detcd_api::Client;
use detcd_config::Config;
use detcd_runtime::tokio::{DirectoryDisk, TokioRuntime};
use detcd_server::ApiRouter;
use http::StatusCode;
use tempfile::TempDir;

use crate::http_json::{self, Answer};

/// Clients in these tests pass their requests directly to the member, without a network connection.
pub(crate) type Channel = ApiRouter<TokioRuntime>;

/// The only member of a new cluster, with etcd's default ids. Dropping this value stops the member and deletes its
/// files.
pub(crate) struct Member {
    node: detcd_embed::Member,
    _directory: TempDir,
}

impl Member {
    pub(crate) fn answers(&self) -> Channel {
        self.node.answers()
    }

    pub(crate) fn client(&self) -> Client<Channel> {
        Client::new(self.answers(), "http://member".parse().unwrap())
    }

    pub(crate) async fn get(&self, uri: &str) -> (StatusCode, String) {
        let answer = http_json::get(&self.answers(), uri).await;
        (answer.status, answer.text().await)
    }

    pub(crate) async fn post(&self, path: &str, body: impl ToString) -> Answer {
        http_json::post(&self.answers(), path, None, body.to_string()).await
    }
}

pub(crate) async fn start() -> Member {
    start_with(|_| ()).await
}

pub(crate) async fn with_client() -> (Member, Client<Channel>) {
    let member = start().await;
    let client = member.client();
    (member, client)
}

pub(crate) async fn start_with(change: impl FnOnce(&mut Config)) -> Member {
    let (mut config, directory) = (detcd_embed::on_free_ports(), TempDir::new().unwrap());
    change(&mut config);
    let disk = Arc::new(DirectoryDisk::open(directory.path()).unwrap());
    let node = detcd_embed::start_on(config, disk).await.unwrap();
    node.replica().read_barrier().await.unwrap();
    Member { node, _directory: directory }
}
