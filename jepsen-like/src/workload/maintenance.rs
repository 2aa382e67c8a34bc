//! Sends maintenance requests to members and records the results.

use std::future::Future;
use std::time::Duration;

use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmType, DefragmentRequest, HashKvRequest, ResponseHeader,
    SnapshotRequest, StatusRequest,
};
use tonic::Status;

use super::login::Caller;
use super::session::member_id;
use super::{Endpoints, Recorder, SavedSnapshot, Session, StopSign, World};
use crate::history::{
    AlarmKind, Blob, MaintenanceLine, MaintenanceRecord, MemberId, Micros, PutRequest, Request,
};

/// Time limit of a request.
const PATIENCE: Duration = Duration::from_secs(3);
/// Time limit for a snapshot or a defragmentation, which process the whole database.
const STREAM_PATIENCE: Duration = Duration::from_secs(8);
/// The size of each value that `fill` writes to exhaust the quota.
const LARGE_BYTES: usize = 4 << 10;

/// Sends maintenance requests to one member.
#[derive(Debug)]
pub struct MaintenanceSession<W: World> {
    pub session: Session<W>,
    pub member: usize,
}

impl<W: World> MaintenanceSession<W> {
    /// Returns whether the member confirmed the request.
    pub async fn defragment(&mut self) -> bool {
        let called = self.recorder().now();
        let done = self.ask(STREAM_PATIENCE, async |client: Caller<W::Channel>| {
            client.maintenance().defragment(DefragmentRequest {}).await.map(drop)
        });
        let is_done = done.await.is_some();
        if is_done {
            self.tell(called, MaintenanceRecord::Defragmented);
        }
        is_done
    }

    /// Requests the hash of the key space at a revision.
    pub async fn hash(&mut self, revision: i64) -> bool {
        let called = self.recorder().now();
        let answer = self.ask(PATIENCE, async |client: Caller<W::Channel>| {
            let request = HashKvRequest { revision };
            Ok(client.maintenance().hash_kv(request).await?.into_inner())
        });
        let Some(answer) = answer.await else { return false };
        let (revision, compacted) = (answer.hash_revision, answer.compact_revision);
        self.tell(called, MaintenanceRecord::Hash { revision, compacted, hash: answer.hash });
        true
    }

    /// Downloads a snapshot. It is restored and checked after the run.
    pub async fn save_snapshot(&mut self) -> bool {
        let called = self.recorder().now();
        let file = self.ask(STREAM_PATIENCE, async |client: Caller<W::Channel>| {
            let stream = client.maintenance().snapshot(SnapshotRequest {}).await?;
            let mut stream = stream.into_inner();
            let mut file = Vec::new();
            while let Some(piece) = stream.message().await? {
                file.extend_from_slice(&piece.blob);
            }
            Ok(file)
        });
        let Some(file) = file.await else { return false };
        let (time, member) = (self.recorder().now(), member_id(self.member));
        self.recorder().saved(SavedSnapshot { called, time, member, file });
        true
    }

    pub async fn list_alarms(&mut self) -> bool {
        let called = self.recorder().now();
        let Some(alarms) = self.alarms().await else { return false };
        let mut active: Vec<AlarmKind> = alarms.iter().filter_map(kind).collect();
        active.sort_unstable();
        active.dedup();
        self.tell(called, MaintenanceRecord::Alarms { active });
        true
    }

    /// Disarms all active alarms. Returns false if the active alarms could not be listed.
    pub async fn disarm(&mut self) -> bool {
        let Some(alarms) = self.alarms().await else { return false };
        for alarm in alarms {
            let Some(kind) = kind(&alarm) else { continue };
            let called = self.recorder().now();
            let done = self.change(AlarmAction::Deactivate, alarm).await;
            self.tell(called, MaintenanceRecord::Disarmed { kind, done });
        }
        true
    }

    pub async fn raise_corrupt(&mut self) -> bool {
        let header = self.ask(PATIENCE, async |client: Caller<W::Channel>| {
            Ok(client.maintenance().status(StatusRequest {}).await?.into_inner().header)
        });
        let Some(ResponseHeader { member_id, .. }) = header.await.flatten() else { return false };
        let alarm = AlarmMember { member_id, alarm: AlarmType::Corrupt.into() };
        self.change(AlarmAction::Activate, alarm).await
    }

    async fn alarms(&mut self) -> Option<Vec<AlarmMember>> {
        self.ask(PATIENCE, async |client: Caller<W::Channel>| {
            let request = AlarmRequest { action: AlarmAction::Get.into(), ..Default::default() };
            Ok(client.maintenance().alarm(request).await?.into_inner().alarms)
        })
        .await
    }

    async fn change(&mut self, action: AlarmAction, alarm: AlarmMember) -> bool {
        let AlarmMember { member_id, alarm } = alarm;
        let request = AlarmRequest { action: action.into(), member_id, alarm };
        let done = self.ask(PATIENCE, async |client: Caller<W::Channel>| {
            client.maintenance().alarm(request).await.map(drop)
        });
        done.await.is_some()
    }

    /// Sends a request to the member. Returns `None` after an error or a timeout.
    async fn ask<T: Send, F: Future<Output = Result<T, Status>> + Send>(
        &mut self,
        patience: Duration,
        question: impl FnOnce(Caller<W::Channel>) -> F,
    ) -> Option<T> {
        let client = self.session.caller(self.member, PATIENCE).await?;
        let patience = patience + self.session.machine().slack();
        let answer = self.session.machine().timeout(patience, question(client)).await;
        self.session.note_end(self.member, answer)?.ok()
    }

    fn recorder(&self) -> &Recorder {
        self.session.recorder()
    }

    fn tell(&self, called: Micros, record: MaintenanceRecord) {
        let member: MemberId = member_id(self.member);
        let time = self.recorder().now();
        self.recorder().upkeep(MaintenanceLine { time, called, member, record });
    }
}

fn kind(alarm: &AlarmMember) -> Option<AlarmKind> {
    match alarm.alarm() {
        AlarmType::None => None,
        AlarmType::Nospace => Some(AlarmKind::NoSpace),
        AlarmType::Corrupt => Some(AlarmKind::Corrupt),
    }
}

/// Writes up to `puts` large values, until the cluster has no space left.
pub async fn fill<W: World>(session: &mut Session<W>, members: &Endpoints, keys: usize, puts: u64) {
    fill_until(session, members, (keys, puts), &StopSign::default()).await;
}

/// Like [`fill`], but also ends when `stop` is raised.
pub async fn fill_until<W: World>(
    session: &mut Session<W>,
    members: &Endpoints,
    (keys, puts): (usize, u64),
    stop: &StopSign,
) {
    let mut member = members.at(0);
    for count in (0..puts).take_while(|_| !stop.is_raised()) {
        let op = session.recorder().new_op();
        let mut value = op.to_string().into_bytes();
        value.resize(LARGE_BYTES, b'.');
        let number = usize::try_from(count).unwrap_or(0) % keys;
        let put = PutRequest {
            key: super::generate::key(number),
            value: Blob::from(value),
            ..PutRequest::default()
        };
        let refused = session.recorder().tally().no_space;
        if session.call_as(op, member, Request::Put(put), PATIENCE).await.is_none() {
            if session.recorder().tally().no_space > refused {
                return;
            }
            member = members.after(member);
            session.machine().sleep(Duration::from_millis(50)).await;
        }
    }
}
