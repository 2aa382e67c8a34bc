//! Compares the refusals of `--client-limits` with a model.

use std::collections::BTreeMap;

use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;
use futures_util::future::join_all;
use tonic::{Code, Status};

use super::{Experiment, Lab, compact, put, settings, wait};
use crate::run::operator::drills::requests::{accepted, answer, succeed};
use crate::run::operator::mistakes::{Checked, require};

const KEYS: usize = 5;
const BYTES: usize = 300;
const RATE: usize = 3;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "limits of clients",
    settings: |dice| {
        settings(2, |it| {
            let limits =
                [format!("prefix=a/ keys={KEYS} bytes={BYTES}"), format!("prefix=r/ rate={RATE}")];
            it.client_limits = limits.map(|it| it.parse().expect("the limits are valid")).into();
            it.sizes.chunk_rows = *dice.pick(&[1, 3, 1000]);
        })
    },
    perform: |mut lab| {
        async move {
            bursts(&lab).await?;
            random_writes(&mut lab).await
        }
        .boxed()
    },
};

fn is_admitted<T>(answer: Result<T, Status>) -> Checked<bool> {
    match answer {
        Err(status) if status.code() == Code::ResourceExhausted => Ok(false),
        answer => accepted("a limited request", answer).map(|_| true),
    }
}

/// Concurrent writes must not pass a limit together.
async fn bursts(lab: &Lab) -> Checked {
    let client = lab.ready().await?;
    for (prefix, expected) in
        [("a/", 1..=KEYS), ("r/", RATE..=RATE), ("r/", RATE..=RATE), ("b/", 20..=20)]
    {
        let write = async |key: usize| {
            is_admitted(
                answer(client.kv().put(PutRequest::new(format!("{prefix}{key}"), ""))).await,
            )
        };
        let answers: Checked<Vec<bool>> = join_all((0..20).map(write)).await.into_iter().collect();
        let admitted = answers?.into_iter().filter(|it| *it).count();
        require(expected.contains(&admitted), || {
            format!("{prefix} admits {admitted} writes at once")
        })?;
        wait(1100).await;
    }
    succeed("a deletion", client.kv().delete_range(DeleteRangeRequest::all())).await.map(drop)
}

async fn random_writes(lab: &mut Lab) -> Checked {
    let (clients, mut model) = ([lab.connect(1).await?, lab.connect(2).await?], BTreeMap::new());
    for _ in 0..80 {
        let (client, key) = (lab.dice.pick(&clients), format!("a/{}", lab.dice.below(8)));
        // The member has then applied the other member's writes.
        let read = succeed("a read", client.kv().range(RangeRequest::key("a"))).await?;
        match lab.dice.below(10) {
            0 => compact(client, put(client, "a0", BYTES).await?).await?,
            1 => {
                let revision = read.header.unwrap_or_default().revision;
                // This revision may already be compacted.
                _ = compact(client, revision).await;
            }
            2 | 3 => {
                model.remove(&key);
                succeed("a deletion", client.kv().delete_range(DeleteRangeRequest::key(key)))
                    .await?;
            }
            _ => {
                let (bytes, mut after) = (lab.dice.below(130) as usize, model.clone());
                after.insert(key.clone(), key.len() + bytes);
                let fits = after.len() <= KEYS && after.values().sum::<usize>() <= BYTES;
                let write = PutRequest::new(key, vec![0; bytes]);
                let txn = TxnRequest { success: vec![write.clone().into()], ..Default::default() };
                let admitted = match lab.dice.below(2) {
                    0 => is_admitted(answer(client.kv().put(write)).await)?,
                    _ => is_admitted(answer(client.kv().txn(txn)).await)?,
                };
                require(admitted == fits, || {
                    format!("the limits misjudge {after:?} after {model:?}")
                })?;
                if fits {
                    model = after;
                }
            }
        }
    }
    Ok(())
}
