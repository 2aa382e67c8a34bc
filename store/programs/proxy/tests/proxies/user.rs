//! A client with short forms of common requests.

use detcd_api::Client;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming};

use crate::daemon::PATIENCE;

pub(crate) struct User {
    pub(crate) client: Client<Channel>,
    pub(crate) token: Option<String>,
}

pub(crate) fn watch_from(start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest { range_end: "\0".into(), start_revision, ..Default::default() }
}

impl User {
    pub(crate) async fn at(address: &str) -> Self {
        Self { client: detcd_embed::connect(address).await.unwrap(), token: None }
    }

    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.parse().unwrap());
        }
        request
    }

    /// Another user of the same connection, who has logged in with the password `p`.
    pub(crate) async fn log_in(&self, name: &str) -> Self {
        let request = AuthenticateRequest { name: name.into(), password: "p".into() };
        let token = self.client.auth().authenticate(request).await.unwrap().into_inner().token;
        Self { client: self.client.clone(), token: Some(token) }
    }

    /// Returns the revision.
    pub(crate) async fn put(&self, key: &str, value: &str) -> Result<i64, Status> {
        let put = PutRequest::new(key.to_owned(), value.to_owned());
        let answer = self.client.kv().put(self.request(put)).await?;
        Ok(answer.into_inner().header.unwrap().revision)
    }

    /// Returns `key=value key=value`.
    pub(crate) async fn range(&self, request: RangeRequest) -> Result<String, Status> {
        let kvs = self.client.kv().range(self.request(request)).await?.into_inner().kvs;
        let pairs: Vec<_> = kvs.iter().map(|kv| [&kv.key[..], b"=", &kv.value].concat()).collect();
        Ok(String::from_utf8(pairs.join(&b' ')).unwrap())
    }

    pub(crate) async fn all(&self) -> Result<String, Status> {
        self.range(RangeRequest::all()).await
    }

    pub(crate) async fn cached(&self) -> Result<String, Status> {
        self.range(RangeRequest { serializable: true, ..RangeRequest::all() }).await
    }

    pub(crate) async fn grant(&self, id: i64) {
        self.client.lease().lease_grant(LeaseGrantRequest { id, ttl: 600 }).await.unwrap();
    }

    /// Sends a keep-alive for each of `ids` on one stream, and returns the TTLs from the responses.
    pub(crate) async fn renew(&self, ids: Vec<i64>) -> Result<Vec<i64>, Status> {
        let requests: Vec<_> = ids.into_iter().map(|id| LeaseKeepAliveRequest { id }).collect();
        let requests = self.request(tokio_stream::iter(requests));
        let mut answers = self.client.lease().lease_keep_alive(requests).await?;
        let mut ttls = Vec::new();
        while let Some(answer) = answers.get_mut().message().await? {
            ttls.push(answer.ttl);
        }
        Ok(ttls)
    }

    pub(crate) async fn stream(&self) -> Watch {
        let (requests, sent) = mpsc::channel(1);
        let responses = self.client.watch().watch(self.request(ReceiverStream::new(sent))).await;
        Watch { requests, responses: responses.unwrap().into_inner() }
    }

    /// Watches all keys.
    pub(crate) async fn watch(&self, start_revision: i64) -> Watch {
        let mut watch = self.stream().await;
        let answer = watch.create(watch_from(start_revision)).await;
        assert!(answer.created && !answer.canceled, "{answer:?}");
        watch
    }
}

pub(crate) struct Watch {
    requests: mpsc::Sender<WatchRequest>,
    responses: Streaming<WatchResponse>,
}

impl Watch {
    pub(crate) async fn send(&self, request: RequestUnion) {
        self.requests.send(WatchRequest { request_union: Some(request) }).await.unwrap();
    }

    pub(crate) async fn ask(&mut self, request: RequestUnion) -> WatchResponse {
        self.send(request).await;
        self.next().await.unwrap()
    }

    pub(crate) async fn create(&mut self, create: WatchCreateRequest) -> WatchResponse {
        self.ask(RequestUnion::CreateRequest(create)).await
    }

    pub(crate) async fn next(&mut self) -> Result<WatchResponse, Status> {
        Ok(tokio::time::timeout(PATIENCE, self.responses.message()).await.unwrap()?.unwrap())
    }

    /// Asserts that the next events have exactly the revisions `first..=last`, in order.
    pub(crate) async fn expect(&mut self, first: i64, last: i64) {
        let mut seen = Vec::new();
        while seen.last() < Some(&last) {
            let events = self.next().await.unwrap().events;
            seen.extend(events.into_iter().map(|event| event.kv.unwrap().mod_revision));
        }
        assert_eq!(seen, Vec::from_iter(first..=last));
    }
}
