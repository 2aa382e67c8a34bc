//! Watchers that live for a short time.

use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use futures_util::future::try_join_all;

use super::Sweep;
use crate::connection::{Call, method};
use crate::dataset::Dataset;
use crate::failure::{Result, ensure};
use crate::metric::Sample;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Watch {
    Create,
    CatchUp,
}

impl Watch {
    pub(super) async fn run(self, sweep: &Sweep<'_>) -> Result<Sample> {
        let [old, new] = [0, 1].map(|seed| sweep.data(sweep.flags.scaled(1_000), seed));
        let mut request = WatchCreateRequest::between(old.key(0), old.key(old.keys));
        if self == Self::CatchUp {
            old.write_on(sweep.client()).await?;
            (request.start_revision, request.prev_kv) =
                (sweep.client().revision().await? + 1, true);
            for number in 0..new.keys {
                sweep.client().put(new.key(number), new.value(number)).await?;
            }
        }
        let request = WatchRequest::from(request);
        let streams = sweep.clients.iter().map(|client| client.stream(method!("Watch/Watch")));
        sweep
            .measure_reads(try_join_all(streams).await?, async |call, _| {
                call.send(&request)?;
                let WatchResponse { watch_id, created, canceled, .. } = call.receive().await?;
                ensure!(created && !canceled, "a watcher was not created");
                if self == Self::CatchUp {
                    receive_history(call, &old, &new).await?;
                }
                let cancel = RequestUnion::CancelRequest(WatchCancelRequest { watch_id });
                call.send(&WatchRequest { request_union: Some(cancel) })?;
                ensure!(call.receive::<WatchResponse>().await?.canceled, "a watcher did not end");
                Ok(())
            })
            .await
    }
}

async fn receive_history(call: &mut Call, old: &Dataset, new: &Dataset) -> Result<()> {
    let mut next = 0;
    while next < new.keys {
        let response: WatchResponse = call.receive().await?;
        ensure!(!response.canceled, "the server canceled a watcher");
        for event in response.events {
            let found = [event.prev_kv, event.kv].map(|kv| kv.unwrap_or_default().value);
            ensure!(found == [old.value(next), new.value(next)], "an event has wrong values");
            next += 1;
        }
    }
    Ok(())
}
