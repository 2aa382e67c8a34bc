//! Recovers the images that power losses would have left on the members' disks.
//!
//! Each must hold the model's state at its applied index, its member's term, and the committed entries that the
//! member has synced. A scrub of its database must then succeed, so the start must repair what was torn.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_api::etcdserverpb::{AlarmType, RangeRequest};
use detcd_machine::{AlarmKind, Machine};
use detcd_node::observer::Observation;
use futures_util::future::join_all;
use jepsen_like::calls::{Moment, Timeline};
use jepsen_like::history::{Blob, KeyValue};
use jepsen_like::model::{Grant, Span};
use sim::cluster::{Record, Recovered};
use sim::random::Stream;

use super::damaged_images;
use super::findings::{DETAILS, Findings};
use crate::dice::Dice;
use crate::run::cluster::members::Members;
use crate::run::model_log::ModelLog;

/// The share of the images that are recovered once more, with damage.
const DAMAGED_PERCENT: u64 = 30;

/// Returns the number of images without damage.
pub(crate) async fn check(members: &Members, model: &ModelLog, findings: &Findings) -> u64 {
    let images = members.all().flat_map(|member| {
        members.host(member).disk().take_crash_images().into_iter().map(move |it| (member, it))
    });
    let dice = &mut Dice::new(members.world.streams().source(Stream::Fault, "damaged images"));
    let images = images.flat_map(|(member, image)| {
        let damaged = dice.percent(DAMAGED_PERCENT).then(|| image.clone()).and_then(|mut image| {
            let place = members.cluster.observed().look_from(0, |records| {
                let own = records.iter().filter(|it| it.member == member);
                damaged_images::damage(&mut image, own, dice)
            });
            Some((member, image, Some(place?)))
        });
        [(member, image, None)].into_iter().chain(damaged)
    });
    let checks = Vec::from_iter(images).into_iter().map(async |(member, image, damage)| {
        let is_intact = damage.is_none();
        let problem = match members.cluster.recover_files(image.files).await {
            Ok(found) if is_intact && let Err(error) = found.state.storage().scrub().await => {
                Some(("the start would leave a damaged file", error.to_string()))
            }
            Ok(found) => members
                .cluster
                .observed()
                .look_from(0, |records| broken_promise(&found, records, member, image.time))
                .or_else(|| model.timeline(|timeline| difference(&found, timeline))),
            Err(error) => is_intact.then_some(("the member could not start", error)),
        };
        if let Some((summary, details)) = problem {
            let (checker, cause) = match damage {
                Some(_) => ("undetected damage", "damage to a file"),
                None => ("crash recovery", "a power loss"),
            };
            let place = damage.unwrap_or(format!("after the call {}", image.after));
            let message =
                format!("after {cause}, {summary}{DETAILS}member {member}, {place}: {details}");
            findings.add_at(image.time, checker, message);
        }
        u64::from(is_intact)
    });
    join_all(checks).await.into_iter().sum()
}

type Problem = (&'static str, String);

fn broken_promise(
    found: &Recovered,
    records: &[Record],
    member: usize,
    time: Duration,
) -> Option<Problem> {
    let (mut term, mut durable, mut committed) = (0, 0, 0);
    // A member may report a sync after it has truncated those entries. Only syncs of later appends count.
    let mut appended = BTreeSet::new();
    for record in records.iter().filter(|it| it.member == member && it.time <= time) {
        match record.observation {
            Observation::Truncated { index, .. } => {
                durable = durable.min(index);
                appended.clear();
            }
            // A promise of the same moment may be later than the image.
            _ if record.time == time => {}
            Observation::Voted { term: new, .. } | Observation::Acknowledged { term: new, .. } => {
                term = new;
            }
            Observation::Appended { last, last_term, .. } => _ = appended.insert((last, last_term)),
            Observation::Durable { index, term, .. } if appended.contains(&(index, term)) => {
                durable = index
            }
            Observation::Committed { index, .. } => committed = index,
            _ => {}
        }
    }
    let (kept, last) = (durable.min(committed), found.last_index.max(found.applied));
    if found.term < term {
        Some(("the member would forget its term", format!("{} instead of {term}", found.term)))
    } else if last < kept {
        Some(("the log would lose synced entries", format!("it ends at {last}, before {kept}")))
    } else {
        None
    }
}

fn difference(found: &Recovered, timeline: &Timeline) -> Option<Problem> {
    let moment = timeline.at(found.applied);
    let stored = found.state.with_machine(describe_machine);
    let right = describe_model(timeline, moment);
    let wrong = (right.difference(&stored).map(|line| format!("it lacks {line}")))
        .chain(stored.difference(&right).map(|line| format!("it has {line}")))
        .chain(missing_rows(found, timeline, moment))
        .next()?;
    Some((
        "the state would differ from the model's",
        format!("at index {}, {wrong}", found.applied),
    ))
}

/// The changes that a read or a watch may still need, and that the database lacks or has with another value.
fn missing_rows(
    found: &Recovered,
    timeline: &Timeline,
    moment: &Moment,
) -> impl Iterator<Item = String> {
    let keys = &timeline.store().keys;
    let period = keys.position_of(moment.compacted)..keys.position_of(moment.revision + 1);
    let everything = Span::everything();
    let changes = keys.changes()[period].iter().map(|change| &change.kv);
    let needed = Vec::from_iter(keys.span_at(&everything, moment.compacted).chain(changes));
    let is_stored = |kv: &KeyValue| {
        let (key, revision) = (kv.key.as_bytes(), kv.mod_revision);
        let value = keys.at(key, revision).map(|last| last.value.as_bytes().to_vec());
        found.rows.get(&(revision, key.to_vec())) == Some(&value)
    };
    let missing = needed.into_iter().find(|kv| !is_stored(kv));
    missing.map(|kv| format!("it lacks revision {} of {:?}", kv.mod_revision, kv.key)).into_iter()
}

/// Both descriptions have the same lines if the states are equal.
fn describe_model(timeline: &Timeline, moment: &Moment) -> BTreeSet<String> {
    let (keys, tables) = (&timeline.store().keys, &moment.tables);
    let count = keys.span_at(&Span::everything(), moment.revision).count();
    let mut lines = summary([moment.revision, moment.compacted], count);
    lines.insert(auth(tables.accounts.is_enabled, tables.accounts.revision));
    for (&id, &ttl) in tables.leases.iter() {
        lines.insert(lease(id, ttl, keys.attached_at(id, moment.revision).len()));
    }
    lines.extend(tables.alarms.iter().map(|(kind, member)| alarm(*kind, *member)));
    for Grant { user, role, permission } in tables.accounts.grants() {
        lines.insert(match (user, role) {
            (Some(user), role) => member_of(&user, role.as_deref()),
            (None, role) => {
                let range = permission.map(|(key, end, kind)| (key, end, kind as i32));
                permits(&role.unwrap_or_default(), range)
            }
        });
    }
    lines
}

fn describe_machine(machine: &Machine) -> BTreeSet<String> {
    let accounts = machine.auth();
    let all = RangeRequest::all();
    let count = machine.count_keys(&all.key, &all.range_end);
    let mut lines = summary([machine.revision(), machine.compact_revision()], count);
    lines.insert(auth(accounts.is_enabled(), accounts.revision()));
    lines.extend(machine.leases().iter().map(|(id, it)| lease(id, it.ttl, it.keys().count())));
    lines.extend(machine.alarms().map(|it| match it.kind {
        AlarmKind::NoSpace => alarm(AlarmType::Nospace, it.member),
        AlarmKind::Corrupt => alarm(AlarmType::Corrupt, it.member),
    }));
    for (name, user) in accounts.users() {
        let roles = user.roles.iter().map(|role| Some(role.as_str()));
        lines.extend(roles.chain([None]).map(|role| member_of(name, role)));
    }
    for (name, role) in accounts.roles() {
        let ranges = role.permissions.iter().map(|it| {
            Some((Blob::from(&it.key[..]), Blob::from(&it.range_end[..]), it.kind as i32))
        });
        lines.extend(ranges.chain([None]).map(|range| permits(name, range)));
    }
    lines
}

fn summary([revision, compacted]: [i64; 2], keys: usize) -> BTreeSet<String> {
    [format!("{keys} keys at revision {revision}, compacted at {}", compacted.max(0))].into()
}

fn auth(is_enabled: bool, revision: u64) -> String {
    format!("auth revision {revision}, enabled: {is_enabled}")
}

fn lease(id: i64, ttl: i64, keys: usize) -> String {
    format!("lease {id} of {ttl} s with {keys} keys")
}

fn alarm(kind: AlarmType, member: u64) -> String {
    format!("the alarm {kind:?} of member {member:x}")
}

fn member_of(user: &str, role: Option<&str>) -> String {
    format!("user {user:?} with the role {role:?}")
}

fn permits(role: &str, range: Option<(Blob, Blob, i32)>) -> String {
    format!("role {role:?} with the permission {range:?}")
}
