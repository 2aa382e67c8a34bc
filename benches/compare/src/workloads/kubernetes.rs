//! A model of the requests that a Kubernetes API server sends to etcd. No real API server runs.
//!
//! As in the API server, every write is a transaction that compares the object's mod revision, and one watcher with
//! `prev_kv` receives all changes. The mix of operations and the object sizes are assumptions, not a recording.

use std::cell::Cell;

use bytes::Bytes;
use detcd_api::etcdserverpb::{DeleteRangeRequest, RangeRequest, RequestOp, WatchCreateRequest};

use crate::connection::Connection;
use crate::dataset::{Dataset, if_unchanged, put};
use crate::failure::{Result, ensure};
use crate::flags::CompareFlags;
use crate::generator::generate;
use crate::meter::Meter;
use crate::metric::Sample;
use crate::process::Servers;
use crate::watch_stream::WatchStream;

const OPERATIONS: u64 = 8_000;
const CLIENTS: usize = 20;
const POD_BYTES: u32 = 2_000;
const NODE_LEASE_BYTES: usize = 500;
/// The default page size of `kubectl` and of client-go's pager.
const LIST_LIMIT: usize = 500;

#[derive(Debug, Clone, Copy)]
enum Operation {
    Create,
    Get,
    Update,
    RenewNodeLease,
    List,
    Delete,
}

/// Each client repeats this sequence. It creates two pods and deletes one, so the client's lists grow.
const CYCLE: [Operation; 10] = {
    use Operation::{Create, Delete, Get, List, RenewNodeLease, Update};
    [Create, Get, Update, Update, RenewNodeLease, Create, Update, Get, List, Delete]
};

/// A client that owns one namespace and one node.
struct Client {
    connection: Connection,
    /// The key prefix of the pods in the namespace, without the final slash.
    namespace: String,
    /// The pods in key order.
    pods: Vec<Object>,
    node_lease: Object,
    operations_done: usize,
}

/// What the server must have stored for a key.
#[derive(Default)]
struct Object {
    key: Bytes,
    value: Bytes,
    mod_revision: i64,
}

pub(super) async fn run(servers: &Servers, flags: &CompareFlags, round: u64) -> Result<Sample> {
    let connection = Connection::open(&servers.endpoints()[0]).await?;
    let mut clients: Vec<_> =
        (0..CLIENTS).map(|at| Client::new(connection.clone(), &format!("{round}-{at}"))).collect();
    let watch = WatchCreateRequest {
        prev_kv: true,
        ..WatchCreateRequest::between("/registry/", "/registry0")
    };
    let first_revision = connection.revision().await? + 1;
    let mut watcher = WatchStream::open(&connection, [watch], first_revision).await?;
    let operations = flags.scaled(OPERATIONS);
    let values = Dataset::new("", operations, POD_BYTES, round);

    let meter = Meter::start(servers.pids())?;
    let load = generate(&mut clients, operations, flags.rate, async |client, number| {
        client.next_operation(values.value(number)).await
    });
    let last_revision = Cell::new(i64::MAX);
    let writing = async {
        let sample = load.await?;
        // The watcher may already be waiting for a further event. A final put gives it an event to stop at.
        last_revision.set(connection.revision().await? + 1);
        connection.put("/registry/end".into(), Bytes::new()).await.map(|_| sample)
    };
    let watching = async {
        for revision in (first_revision..).take_while(|revision| *revision <= last_revision.get()) {
            watcher.receive_through(revision).await?;
        }
        Ok(())
    };
    let (mut sample, ()) = tokio::try_join!(writing, watching)?;
    sample.extend(meter.finish_after_commit(operations).await?);
    for client in &clients {
        client.list_pods().await?;
    }
    Ok(sample)
}

impl Client {
    fn new(connection: Connection, name: &str) -> Self {
        let key = format!("/registry/leases/kube-node-lease/node-{name}").into();
        Self {
            connection,
            namespace: format!("/registry/pods/namespace-{name}"),
            pods: Vec::new(),
            node_lease: Object { key, ..Object::default() },
            operations_done: 0,
        }
    }

    async fn next_operation(&mut self, value: Bytes) -> Result<()> {
        let operation = CYCLE[self.operations_done % CYCLE.len()];
        self.operations_done += 1;
        if let Operation::Create = operation {
            let key = format!("{}/pod-{:08}", self.namespace, self.operations_done).into();
            self.pods.push(Object { key, ..Object::default() });
        }
        let pod = self.pods.last_mut().expect("the cycle begins by creating a pod");
        match operation {
            Operation::Create | Operation::Update => pod.store(&self.connection, value).await,
            Operation::RenewNodeLease => {
                self.node_lease.store(&self.connection, value.slice(..NODE_LEASE_BYTES)).await
            }
            Operation::Get => {
                let found = self.connection.get(pod.key.clone()).await?.kvs.pop();
                ensure!(found.is_some_and(|kv| kv.value == pod.value), "{:?} is wrong", pod.key);
                Ok(())
            }
            Operation::List => self.list_pods().await,
            Operation::Delete => {
                let delete = DeleteRangeRequest::key(pod.key.clone());
                pod.change(&self.connection, delete.into()).await?;
                self.pods.pop();
                Ok(())
            }
        }
    }

    async fn list_pods(&self) -> Result<()> {
        let request = RangeRequest {
            limit: LIST_LIMIT as i64,
            ..RangeRequest::between(format!("{}/", self.namespace), format!("{}0", self.namespace))
        };
        let kvs = self.connection.range(&request).await?.kvs;
        let found = kvs.iter().map(|kv| (&kv.key, &kv.value, kv.mod_revision));
        let written = self.pods.iter().map(|pod| (&pod.key, &pod.value, pod.mod_revision));
        ensure!(found.eq(written.take(LIST_LIMIT)), "the list of {} is wrong", self.namespace);
        Ok(())
    }
}

impl Object {
    async fn store(&mut self, connection: &Connection, value: Bytes) -> Result<()> {
        self.value = value.clone();
        self.change(connection, put(self.key.clone(), value)).await
    }

    async fn change(&mut self, connection: &Connection, write: RequestOp) -> Result<()> {
        let txn = if_unchanged(self.key.clone(), self.mod_revision, write);
        let response = connection.txn(&txn).await?;
        ensure!(response.succeeded, "{:?} has a wrong mod revision", self.key);
        self.mod_revision = response.header.unwrap_or_default().revision;
        Ok(())
    }
}
