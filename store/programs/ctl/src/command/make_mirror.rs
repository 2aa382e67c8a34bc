//! The `make-mirror` command.

use std::collections::BTreeMap;
use std::os::unix::ffi::OsStrExt as _;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest,
    WatchCreateRequest,
};
use detcd_api::mvccpb::event::EventType;
use detcd_api::mvccpb::{Event, KeyValue};
use detcd_runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime as _;

use super::{arguments, ids};
use crate::cli::{Global, MakeMirror};
use crate::failure::{Failure, Result};
use crate::key_range::KeyRange;
use crate::output::Say;
use crate::resumable_watch::ResumableWatch;
use crate::session::{RequestFailure, Session};

/// Interval at which the number of mirrored keys is printed.
const REPORT_PAUSE: Duration = Duration::from_secs(30);
/// Transactions are split at this size, to stay below the server's request limit of 1.5 MiB.
const TXN_BYTES_MAX: usize = 1 << 19;
/// Target size of one page (range response) during the initial copy.
const PAGE_BYTES: usize = 4 << 20;
const PAGE_KEYS_MAX: usize = 1000;
/// Key limit for the first page, when the average key-value size is still unknown.
const FIRST_PAGE_KEYS: usize = 10;

/// Copies keys until a request fails or the program is interrupted.
pub async fn run(mirror: &MakeMirror, global: &Global, say: &mut impl Say) -> Result<()> {
    let refusal = "make-mirror takes one destination argument";
    let destination = ids::one(&mirror.arguments, refusal)?;
    let names = PrefixMap::new(mirror)?;
    let to = Session::open_destination(&destination_flags(mirror, destination, global)).await?;
    let from = Session::open(global).await?;
    let total = AtomicU64::new(0);
    let target = Destination { session: to, ops_max: mirror.max_txn_ops.max(1), total: &total };
    let mut mirroring = pin!(copy(mirror, from, names, target));
    loop {
        tokio::select! {
            biased;
            done = &mut mirroring => return done,
            () = TokioRuntime::sleep(REPORT_PAUSE) => {
                say(format!("{}\n", total.load(Ordering::Relaxed)).as_bytes());
            }
        }
    }
}

/// Builds the connection flags for the destination cluster. Credentials and TLS settings come only from `--dest-*`, so
/// that the source cluster's credentials are never sent to the destination.
fn destination_flags(mirror: &MakeMirror, destination: &str, global: &Global) -> Global {
    Global {
        endpoints: vec![destination.to_owned()],
        cacert: mirror.dest_cacert.clone(),
        cert: mirror.dest_cert.clone(),
        key: mirror.dest_key.clone(),
        insecure_transport: mirror.dest_insecure_transport,
        insecure_skip_tls_verify: false,
        user: mirror.dest_user.clone(),
        password: mirror.dest_password.clone(),
        auth_jwt_token: String::new(),
        discovery_srv: String::new(),
        ..global.clone()
    }
}

/// Maps source keys to destination keys by replacing their prefix.
struct PrefixMap {
    prefix: Bytes,
    /// Replaces `prefix` in the destination.
    new_prefix: Bytes,
}

impl PrefixMap {
    fn new(mirror: &MakeMirror) -> Result<Self> {
        let (prefix, given) = (mirror.prefix.as_bytes(), mirror.dest_prefix.as_bytes());
        let are_both_set = mirror.no_dest_prefix && !given.is_empty();
        arguments::exclusive("--dest-prefix", "--no-dest-prefix", are_both_set)?;
        let new_prefix = if mirror.no_dest_prefix || !given.is_empty() { given } else { prefix };
        Ok(Self { prefix: prefix.to_owned().into(), new_prefix: new_prefix.to_owned().into() })
    }

    fn of(&self, key: &Bytes) -> Bytes {
        match key.strip_prefix(&self.prefix[..]) {
            Some(rest) if self.prefix != self.new_prefix => {
                [&self.new_prefix[..], rest].concat().into()
            }
            _ => key.clone(),
        }
    }
}

/// Copies the current keys, then mirrors each change. `--rev` above 1 skips the initial copy.
async fn copy(
    mirror: &MakeMirror,
    mut from: Session,
    names: PrefixMap,
    mut target: Destination<'_>,
) -> Result<()> {
    let KeyRange { key, end } = KeyRange::prefix(mirror.prefix.as_bytes());
    let (key, range_end): (Bytes, Bytes) = (key.into(), end.into());
    let start_revision = match mirror.rev {
        ..=1 => copy_all(&mut from, key.clone(), range_end.clone(), &names, &mut target).await? + 1,
        revision => revision,
    };
    let create =
        WatchCreateRequest { start_revision, ..WatchCreateRequest::between(key, range_end) };
    let mut watching = ResumableWatch::new(from, create);
    loop {
        let response = watching.next().await?;
        if response.compact_revision > 0 {
            return Err(Failure::error("etcdserver: mvcc: required revision has been compacted"));
        }
        if response.canceled {
            return Err(Failure::error(format!("watch was canceled ({})", response.cancel_reason)));
        }
        // The changes of one revision belong in one transaction, if the limits allow it.
        let revision = |event: &Event| event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        for events in response.events.chunk_by(|one, next| revision(one) == revision(next)) {
            target.write(last_changes(events).filter_map(|event| change(event, &names))).await?;
        }
    }
}

/// Copies all keys as they exist at a single revision, and returns that revision.
async fn copy_all(
    from: &mut Session,
    mut key: Bytes,
    range_end: Bytes,
    names: &PrefixMap,
    target: &mut Destination<'_>,
) -> Result<i64> {
    let (mut revision, mut limit) = (0, FIRST_PAGE_KEYS);
    loop {
        let request = RangeRequest {
            revision,
            limit: limit as i64,
            sort_order: SortOrder::Ascend.into(),
            sort_target: SortTarget::Key.into(),
            ..RangeRequest::between(key, range_end.clone())
        };
        let found = read(from, &request).await?;
        if revision == 0 {
            revision = found.header.as_ref().map_or(0, |header| header.revision);
        }
        let bytes: usize = found.kvs.iter().map(|kv| kv.key.len() + kv.value.len()).sum();
        let last = found.kvs.last().map(|kv| kv.key.clone());
        limit = (PAGE_BYTES * found.kvs.len() / bytes.max(1)).clamp(1, PAGE_KEYS_MAX);
        let puts = found.kvs.into_iter().map(|kv| PutRequest::new(names.of(&kv.key), kv.value));
        target.write(puts.map(RequestOp::from)).await?;
        match last {
            // Appending a zero byte gives the smallest key after `last`.
            Some(last) if found.more => key = [&last[..], b"\0"].concat().into(),
            _ => return Ok(revision),
        }
    }
}

/// Reads one page from the source, reconnecting and retrying if the connection is lost.
async fn read(from: &mut Session, request: &RangeRequest) -> Result<RangeResponse> {
    loop {
        let reading = from.attempt(|| async { from.client.kv().range(request.clone()).await });
        let reason = match reading.await {
            Ok(found) => return Ok(found),
            Err(RequestFailure { failure, is_lost: false }) => return Err(failure),
            Err(RequestFailure { failure, is_lost: true }) => failure.text.unwrap_or_default(),
        };
        notice!("Warning: the source does not answer ({reason}); reconnecting");
        from.recover().await?;
    }
}

/// The last event of each key. A deletion without an end lets a transaction change a key twice, but the destination
/// would refuse those two changes as duplicates.
fn last_changes(events: &[Event]) -> impl Iterator<Item = &Event> {
    let keys = events.iter().map(|event| event.kv.as_ref().map(|kv| &kv.key));
    let last: BTreeMap<_, _> = keys.clone().zip(0_usize..).collect();
    let places = keys.enumerate().filter(move |(place, key)| last[key] == *place);
    places.map(|(place, _)| &events[place])
}

fn change(event: &Event, names: &PrefixMap) -> Option<RequestOp> {
    let KeyValue { key, value, .. } = event.kv.as_ref()?;
    let key = names.of(key);
    Some(match event.r#type() {
        EventType::Put => PutRequest::new(key, value.clone()).into(),
        EventType::Delete => DeleteRangeRequest::key(key).into(),
    })
}

/// The cluster that receives the keys.
struct Destination<'a> {
    session: Session,
    ops_max: usize,
    total: &'a AtomicU64,
}

impl Destination<'_> {
    /// Writes the changes in as few transactions as the limits allow.
    async fn write(&mut self, changes: impl Iterator<Item = RequestOp>) -> Result<()> {
        let (mut ops, mut bytes) = (Vec::new(), 0);
        for change in changes {
            let size = prost::Message::encoded_len(&change);
            if ops.len() == self.ops_max || (bytes + size > TXN_BYTES_MAX && !ops.is_empty()) {
                self.commit(std::mem::take(&mut ops)).await?;
                bytes = 0;
            }
            bytes += size;
            ops.push(change);
        }
        if ops.is_empty() { Ok(()) } else { self.commit(ops).await }
    }

    /// Sends the transaction, and retries after a lost connection. This is safe, because repeating
    /// it results in the same keys and values.
    async fn commit(&mut self, ops: Vec<RequestOp>) -> Result<()> {
        let changes = ops.len() as u64;
        let txn = TxnRequest { success: ops, ..TxnRequest::default() };
        loop {
            let client = &self.session.client;
            let writing = self.session.attempt(|| async { client.kv().txn(txn.clone()).await });
            let Err(RequestFailure { failure, is_lost }) = writing.await else { break };
            if !is_lost {
                return Err(failure.because("cannot write to the destination"));
            }
            let reason = failure.text.unwrap_or_default();
            notice!("Warning: the destination does not answer ({reason}); reconnecting");
            self.session.recover().await?;
        }
        self.total.fetch_add(changes, Ordering::Relaxed);
        Ok(())
    }
}
