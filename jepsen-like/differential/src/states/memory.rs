//! Loads a member with work that fits into its limit on memory.

use detcd_api::Client;
use detcd_api::etcdserverpb::range_request::SortTarget;
use detcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest};
use futures_util::future::join_all;

use super::Result;
use super::streams::{self, Watch};
use super::transcript::{Transcript, outcome};
use crate::channel::Channel;
use crate::fields;
use crate::generate::{Area, program};
use crate::server_state::ServerState;

/// The kernel enforces it as `ulimit -d`, which needs no privileges.
pub(super) const LIMIT: usize = 1 << 30;
const STREAMS: usize = 5000;
const VALUES: usize = 48;

pub(super) async fn play(client: &Client<Channel>, seed: u64, notes: &mut Transcript) -> Result {
    let (known, mut idle) = (&mut ServerState::default(), Vec::new());
    let busy = tokio::spawn(Watch::open(client, known, "").await.rest());
    for _ in 0..STREAMS {
        idle.push(Watch::open(client, known, "last").await);
    }
    notes.run("beside idle streams", client, known, program(seed, 0, Area::Kv)).await;
    let put = async |key| {
        let put = PutRequest::new(format!("watched/{key}"), vec![b'v'; 1 << 20]);
        Ok(fields::of(&client.kv().put(put).await?.get_ref().prev_kv))
    };
    for answer in join_all((0..VALUES).map(put).map(outcome)).await {
        notes.note("a concurrent put", answer);
    }
    let all = RangeRequest::between("watched/", "watched0");
    for (keys_only, target) in
        [(true, SortTarget::Key), (false, SortTarget::Key), (false, SortTarget::Value)]
    {
        let range = RangeRequest { keys_only, sort_target: target.into(), ..all.clone() };
        let read = async { Ok(fields::of(&client.kv().range(range).await?.get_ref().kvs.len())) };
        notes.note(&format!("a list by {target:?}, keys only: {keys_only}"), outcome(read).await);
    }
    let delete = DeleteRangeRequest { key: all.key, range_end: all.range_end, prev_kv: true };
    let deleted =
        async { Ok(fields::of(&client.kv().delete_range(delete).await?.get_ref().prev_kvs.len())) };
    notes.note("a deletion with prev_kv", outcome(deleted).await);
    client.kv().put(streams::last_put()).await?;
    notes.note("a watch with prev_kv", busy.await?);
    let mut answers = join_all(idle.into_iter().map(Watch::rest)).await;
    answers.dedup();
    let distinct = answers.iter().map(|it| (format!("{it:?}"), "seen".to_owned()));
    notes.note("the idle streams", distinct.collect());
    Ok(())
}
