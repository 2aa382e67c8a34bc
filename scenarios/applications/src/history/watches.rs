//! Records the watches of one stream. A watch that a program creates again on another stream counts as a new watch.

use std::collections::{BTreeMap, VecDeque};
use std::mem;

use detcd_client::api::etcdserverpb::watch_create_request::FilterType;
use detcd_client::api::etcdserverpb::watch_request::RequestUnion;
use detcd_client::api::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use jepsen_like::history::{WatchFilter, WatchId, WatchRecord};
use jepsen_like::workload::{Recorder, convert};
use prost::Message;
use tonic::Status;

use super::Ends;
use super::messages::Observer;

pub(super) const PATH: &str = "/etcdserverpb.Watch/Watch";
/// The id in a refusal, and in a progress notification for all watches of the stream.
const NO_WATCH: i64 = -1;

pub(super) struct Watches {
    recorder: Recorder,
    ends: Ends,
    /// Create requests that have no response yet. The member answers them in order.
    unconfirmed: VecDeque<WatchCreateRequest>,
    /// The watches by their ids on the stream.
    active: BTreeMap<i64, Watch>,
    /// The ids that the program has asked to cancel. It may do so before the confirmation.
    canceled: Vec<i64>,
}

struct Watch {
    id: WatchId,
    /// The parts of a response that is not complete yet.
    fragments: Vec<WatchRecord>,
}

impl Watches {
    pub(super) fn new(recorder: Recorder, ends: Ends) -> Self {
        let (unconfirmed, active, canceled) = Default::default();
        Self { recorder, ends, unconfirmed, active, canceled }
    }

    fn confirm(&mut self, response: &WatchResponse, revision: i64) {
        let Some(request) = self.unconfirmed.pop_front() else { return };
        // The checkers have no rules for a refused watch, or for one that starts at a negative revision.
        if response.watch_id == NO_WATCH || request.start_revision < 0 {
            return;
        }
        let id = self.recorder.new_watch();
        self.record(id, created(&request, revision));
        self.active.insert(response.watch_id, Watch { id, fragments: Vec::new() });
    }

    fn cancel(&mut self, response: WatchResponse) {
        let Some(watch) = self.active.remove(&response.watch_id) else { return };
        let asked = self.canceled.contains(&response.watch_id);
        let (compact_revision, reason) = (response.compact_revision, response.cancel_reason);
        self.record(watch.id, WatchRecord::Canceled { compact_revision, reason, asked });
    }

    fn deliver(&mut self, response: WatchResponse, revision: i64) {
        let Some(watch) = self.active.get_mut(&response.watch_id) else { return };
        let fragment = response.fragment;
        let events = response.events.into_iter().map(convert::event).collect();
        watch.fragments.push(WatchRecord::Events { revision, fragment, events });
        if !fragment {
            let (id, records) = (watch.id, mem::take(&mut watch.fragments));
            records.into_iter().for_each(|record| self.record(id, record));
        }
    }

    fn progress(&self, watch_id: i64, revision: i64) {
        for (_, watch) in
            self.active.iter().filter(|(id, _)| watch_id == NO_WATCH || **id == watch_id)
        {
            self.record(watch.id, WatchRecord::Progress { revision });
        }
    }

    fn record(&self, watch: WatchId, record: WatchRecord) {
        self.recorder.watch(watch, self.ends.client, self.ends.member, record);
    }
}

impl Observer for Watches {
    fn sent(&mut self, message: &[u8]) {
        match WatchRequest::decode(message).ok().and_then(|request| request.request_union) {
            Some(RequestUnion::CreateRequest(request)) => self.unconfirmed.push_back(request),
            Some(RequestUnion::CancelRequest(request)) => self.canceled.push(request.watch_id),
            Some(RequestUnion::ProgressRequest(_)) | None => {}
        }
    }

    fn received(&mut self, message: &[u8]) {
        let Ok(response) = WatchResponse::decode(message) else { return };
        let revision = convert::header(response.header.as_ref()).revision;
        if response.created {
            self.confirm(&response, revision);
        }
        if response.canceled {
            self.cancel(response);
        } else if !response.events.is_empty() {
            self.deliver(response, revision);
        } else if !response.created {
            self.progress(response.watch_id, revision);
        }
    }

    fn failed(&mut self, status: &Status) {
        for watch in mem::take(&mut self.active).into_values() {
            self.record(watch.id, WatchRecord::Broken { reason: status.message().to_owned() });
        }
    }
}

fn created(request: &WatchCreateRequest, revision: i64) -> WatchRecord {
    let filter = |filter| match filter {
        FilterType::Noput => WatchFilter::NoPut,
        FilterType::Nodelete => WatchFilter::NoDelete,
    };
    // etcd replaces the empty key by the smallest one.
    let key: &[u8] = if request.key.is_empty() { &[0] } else { &request.key };
    WatchRecord::Created {
        key: key.into(),
        range_end: request.range_end[..].into(),
        start_revision: request.start_revision,
        prev_kv: request.prev_kv,
        progress_notify: request.progress_notify,
        filters: request.filters().map(filter).collect(),
        fragment: request.fragment,
        revision,
    }
}
