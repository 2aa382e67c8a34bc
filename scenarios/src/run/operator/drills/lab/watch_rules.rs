//! Checks how the watchers of one stream share it: their ids, turns, fragments and progress notifications.

use std::collections::BTreeMap;

use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;

use super::{Experiment, Lab, compact, put, settings, wait};
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::drills::watches::{Conversation, WHOLE_STREAM};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const IDS: Experiment = Experiment {
    name: "watch ids",
    settings: |_| settings(1, |_| {}),
    perform: |lab| ids(lab).boxed(),
};

pub(super) const FRAGMENTS: Experiment = Experiment {
    name: "large responses",
    settings: |_| settings(1, |it| it.max_request_bytes = 256 << 10),
    perform: |lab| large_response(lab).boxed(),
};

pub(super) const TURNS: Experiment = Experiment {
    name: "turns of lagging watchers",
    settings: |_| settings(1, |it| (it.sizes.chunk_rows, it.sizes.row_cache_bytes) = (2, 0)),
    perform: |lab| turns(lab).boxed(),
};

const STEPS: usize = 60;
const COMPACTED: i64 = 3;
const FUTURE: i64 = 999;
/// The id of a watcher that only marks the end of a step's responses.
const MARKER: i64 = 99;

/// The fields `watch_id`, `created`, `canceled` and `compact_revision` of a response.
type Brief = (i64, bool, bool, i64);

/// An id is in use from its creation to its cancellation by the client, even after a compaction has ended its watcher.
/// A stream reports progress if it has watchers, and none of them starts in the future.
async fn ids(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    for _ in 0..COMPACTED {
        put(&client, "other", 0).await?;
    }
    compact(&client, COMPACTED).await?;
    let (mut stream, mut starts) = (Conversation::open(&client, None).await?, BTreeMap::new());
    for _ in 0..STEPS {
        let (watch_id, mut due) = (lab.dice.between(1..=4).cast_signed(), Vec::<Brief>::new());
        let step = lab.dice.weighted(&[4, 4, 2]);
        if step == 0 {
            let start_revision = *lab.dice.pick(&[0, 0, COMPACTED - 1, COMPACTED, FUTURE]);
            stream.send(WatchCreateRequest {
                watch_id,
                start_revision,
                ..WatchCreateRequest::key("a")
            });
            let is_used = starts.contains_key(&watch_id);
            due.push((if is_used { WHOLE_STREAM } else { watch_id }, true, is_used, 0));
            if *starts.entry(watch_id).or_insert(start_revision) == COMPACTED - 1 && !is_used {
                due.push((watch_id, false, true, COMPACTED));
            }
        } else if step == 1 {
            stream.cancel(watch_id);
            due.extend(starts.remove(&watch_id).map(|_| (watch_id, false, true, 0)));
        } else {
            stream.ask_for_progress();
            let mut live = starts.values().filter(|start| **start != COMPACTED - 1).peekable();
            if live.peek().is_some() && live.all(|start| *start != FUTURE) {
                due.push((WHOLE_STREAM, false, false, 0));
            }
        }
        let given = responses_so_far(&mut stream).await?;
        require(given == due, || {
            format!("step {step} with {starts:?} gives {given:?}, not {due:?}")
        })?;
    }
    Ok(())
}

async fn responses_so_far(stream: &mut Conversation) -> Checked<Vec<Brief>> {
    wait(150).await;
    stream.send(WatchCreateRequest { watch_id: MARKER, ..WatchCreateRequest::key("a") });
    stream.cancel(MARKER);
    let mut responses = Vec::new();
    loop {
        match stream.next().await? {
            WatchResponse { watch_id: MARKER, canceled: true, .. } => return Ok(responses),
            WatchResponse { watch_id: MARKER, .. } => {}
            it => responses.push((it.watch_id, it.created, it.canceled, it.compact_revision)),
        }
    }
}

/// No lagging watcher waits until the others have caught up.
async fn turns(lab: Lab) -> Checked {
    const PUTS: i64 = 200;
    let client = lab.ready().await?;
    for _ in 0..PUTS {
        put(&client, "a", 0).await?;
    }
    wait(300).await;
    for starts in [[PUTS / 2, 2, PUTS / 2], [2, PUTS / 2, 2], [2, PUTS / 4, PUTS / 2]] {
        let mut stream = Conversation::open(&client, None).await?;
        for (watch_id, start_revision) in (1..).zip(starts) {
            stream.send(WatchCreateRequest {
                watch_id,
                start_revision,
                ..WatchCreateRequest::key("a")
            });
        }
        let responses = stream.until_progress().await?;
        for id in 1..=3 {
            let own = responses.iter().enumerate().filter(|(_, it)| it.watch_id == id);
            let places: Vec<usize> = own.map(|(place, _)| place).collect();
            let events = places.iter().map(|place| responses[*place].events.len() as i64);
            let (given, due) = (events.sum::<i64>(), PUTS + 2 - starts[id as usize - 1]);
            require(given == due, || format!("watcher {id} gets {given} of {due} events"))?;
            let pause = places.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0);
            require(pause <= 12, || {
                format!("among {starts:?}, watcher {id} misses {pause} turns")
            })?;
        }
    }
    Ok(())
}

/// Only a watcher that asks for fragments gets one revision in several responses.
async fn large_response(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    for key in ["a", "b", "c", "d"] {
        put(&client, key, 250 << 10).await?;
    }
    let mut stream = Conversation::open(&client, None).await?;
    for (watch_id, fragment) in [(1, false), (2, true)] {
        stream.send(WatchCreateRequest {
            watch_id,
            fragment,
            prev_kv: true,
            ..WatchCreateRequest::all()
        });
    }
    stream.until_progress().await?;
    succeed("a deletion", client.kv().delete_range(DeleteRangeRequest::all())).await?;
    let responses = stream.until_progress().await?;
    let sizes = |id| responses.iter().filter(move |it| it.watch_id == id).map(|it| it.events.len());
    let [whole, parts] = [1, 2].map(|id| sizes(id).collect::<Vec<_>>());
    require(whole == [4] && parts == [3, 1], || {
        format!("four large events come as {whole:?} and {parts:?}")
    })
}
