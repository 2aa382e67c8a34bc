//! Implements the tests' [`Client`] with the project's own gRPC client.

use detcd_api::etcdserverpb::{
    PutRequest, RangeRequest, StatusRequest, WatchCreateRequest, WatchResponse,
};
use detcd_api::mvccpb::KeyValue;
use detcd_node::grpc::Channel;
use tokio_stream::StreamExt as _;
use tonic::codec::Streaming;

use super::daemon::Member;
use super::load::{Client, Row, Status};

/// A connection to one member.
pub(crate) struct Typed {
    client: detcd_api::Client<Channel>,
}

/// Waits until the member serves.
pub(super) async fn connected(member: &Member) -> Typed {
    Typed { client: super::connections::connected(member).await }
}

/// Starts the member, and waits until it serves.
pub(super) async fn launch(member: &Member) -> Typed {
    member.start();
    connected(member).await
}

fn row(kv: KeyValue) -> Row {
    Row {
        key: String::from_utf8(kv.key.to_vec()).unwrap(),
        value: String::from_utf8(kv.value.to_vec()).unwrap(),
        revision: kv.mod_revision,
    }
}

fn words(error: impl std::fmt::Display) -> String {
    error.to_string()
}

impl Client for Typed {
    type Watch = Streaming<WatchResponse>;

    async fn connect(address: &str) -> Result<Self, String> {
        Ok(Self { client: detcd_embed::connect(address).await.map_err(words)? })
    }

    async fn put(&mut self, key: &str, value: &str) -> Result<i64, String> {
        let request = PutRequest::new(key.to_owned(), value.to_owned());
        let response = self.client.kv().put(request).await.map_err(words)?;
        Ok(response.into_inner().header.unwrap().revision)
    }

    async fn get(&mut self, key: &str, revision: i64) -> Result<Option<Row>, String> {
        let request = RangeRequest { revision, ..RangeRequest::key(key.to_owned()) };
        let response = self.client.kv().range(request).await.map_err(words)?;
        Ok(response.into_inner().kvs.pop().map(row))
    }

    async fn status(&mut self) -> Result<Status, String> {
        let response = self.client.maintenance().status(StatusRequest {}).await.map_err(words)?;
        let response = response.into_inner();
        Ok(Status { member: response.header.unwrap().member_id, leader: response.leader })
    }

    async fn watch(&mut self, prefix: &str, from: i64) -> Result<Self::Watch, String> {
        let mut end = prefix.as_bytes().to_vec();
        *end.last_mut().unwrap() += 1;
        let create = WatchCreateRequest {
            start_revision: from,
            ..WatchCreateRequest::between(prefix.to_owned(), end)
        };
        let requests = tokio_stream::once(create.into()).chain(tokio_stream::pending());
        Ok(self.client.watch().watch(requests).await.map_err(words)?.into_inner())
    }

    async fn changes(watch: &mut Self::Watch) -> Result<Vec<Row>, String> {
        let response = watch.message().await.map_err(words)?.ok_or("stream ended")?;
        if response.canceled {
            return Err(response.cancel_reason);
        }
        Ok(response.events.into_iter().filter_map(|event| event.kv.map(row)).collect())
    }
}
