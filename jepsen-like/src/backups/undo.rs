//! Makes bad writes below a prefix, and checks that `detcd backup undo` takes back exactly those.
//!
//! No history has these writes, so they must happen between two rounds.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::Display;

use detcd_api::Client;
use detcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use detcd_api::mvccpb::KeyValue;
use jepsen_like::dice::Dice;
use jepsen_like::http2::TcpChannel;
use jepsen_like::workload::RealWorld;
use tokio::time::timeout;

use super::Location;
use crate::trials::{Clients, LIMIT};

/// More keys than one transaction of the undo holds.
const KEYS_MAX: u64 = 300;
const KEYS_PER_WRITE: usize = 16;

type Keys = BTreeMap<String, KeyValue>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum UndoError {
    #[error("{0}")]
    Wrong(Box<dyn Error>),
    /// An election or a late write of the round could be the cause.
    #[error("{0}")]
    Disturbed(String),
}

fn disturbed(problem: impl Display) -> UndoError {
    UndoError::Disturbed(problem.to_string())
}

#[derive(Default)]
struct Plan {
    good: Vec<RequestOp>,
    bad: Vec<RequestOp>,
    /// What the command must show for each key.
    remedies: BTreeMap<String, &'static str>,
}

impl Plan {
    fn draw(stem: &str, dice: &mut Dice) -> Self {
        let mut plan = Self::default();
        let below = (0..dice.between(20..=KEYS_MAX)).map(|number| format!("/{number}"));
        // The neighbours of the prefix get bad writes too, which must stay.
        let edges = ["", ".", "/", "0"].map(|end| (end.to_owned(), 3));
        for (end, kinds) in edges.into_iter().chain(below.map(|end| (end, 4))) {
            let key = format!("{stem}{end}");
            let put = |value: &str| {
                RequestOp::from(PutRequest::new(key.clone(), format!("{value} {key}")))
            };
            let (remedy, good, bad) = match dice.below(kinds) {
                0 => (Some("revert"), Some(put("good")), Some(put("bad"))),
                1 => (
                    Some("create"),
                    Some(put("good")),
                    Some(DeleteRangeRequest::key(key.clone()).into()),
                ),
                2 => (Some("delete"), None, Some(put("bad"))),
                _ => (None, Some(put("good")), None),
            };
            plan.good.extend(good);
            plan.bad.extend(bad);
            plan.remedies.extend(remedy.filter(|_| end.starts_with('/')).map(|it| (key, it)));
        }
        plan
    }

    fn check_shown(&self, output: &str) -> Result<(), UndoError> {
        let wanted = self.remedies.iter().map(|(key, remedy)| format!("{remedy} {key}"));
        let shown = output.lines().filter(|line| !line.starts_with("detcd: ")).map(str::to_owned);
        let (wanted, shown): (BTreeSet<_>, BTreeSet<_>) = (wanted.collect(), shown.collect());
        let Some(line) = wanted.symmetric_difference(&shown).next() else { return Ok(()) };
        let verb = if shown.contains(line) { "shows" } else { "omits" };
        Err(UndoError::Wrong(format!("the undo {verb} the line `{line}`").into()))
    }
}

/// Returns the number of keys that were set back.
pub(crate) async fn check_undo(
    location: &Location,
    clients: &Clients,
    mut dice: Dice,
) -> Result<usize, UndoError> {
    // The ranges of the ordinary clients begin after these keys.
    let stem = format!("app-{}-keys", clients.recorder.new_op());
    let plan = Plan::draw(&stem, &mut dice);
    let member = 1 + dice.index(clients.world.count());
    let client =
        clients.unrecorded(member).await.ok_or_else(|| disturbed("a member cannot be reached"))?;
    let (moment, good) = write(&client, &plan.good).await?;
    let (last, bad) = write(&client, &plan.bad).await?;
    location.offered(last).await.map_err(UndoError::Wrong)?;
    let mut flags = vec![
        format!("--prefix={stem}/"),
        format!("--since={moment}"),
        format!("--endpoints={}", clients.world.address(member)),
        "--dial-timeout=30s".to_owned(),
        "--command-timeout=30s".to_owned(),
    ];

    let (_, output) = location.outcome("undo", flags.clone()).await.map_err(UndoError::Wrong)?;
    check_unchanged("an undo without a yes", &stem, &bad, &read(&client).await?.1)?;
    if !output.contains("nothing was changed") {
        return Err(disturbed(format!("`backup undo` asks no question: {output}")));
    }
    plan.check_shown(&output)?;

    flags.push("--yes".to_owned());
    location.command("undo", flags).await.map_err(disturbed)?;
    let (mut before, (_, mut after)) = (bad, read(&client).await?);
    for key in plan.remedies.keys() {
        before.remove(key);
        let found = after.remove(key).map(|it| (it.value, it.lease));
        let wanted = good.get(key).map(|it| (it.value.clone(), it.lease));
        if found != wanted {
            let problem = format!(
                "after the undo, {key} has the value and lease {found:?} instead of {wanted:?}"
            );
            return Err(UndoError::Wrong(problem.into()));
        }
    }
    check_unchanged("the undo", &stem, &before, &after)?;
    Ok(plan.remedies.len())
}

fn check_unchanged(action: &str, stem: &str, before: &Keys, after: &Keys) -> Result<(), UndoError> {
    let changed =
        before.keys().chain(after.keys()).filter(|key| before.get(*key) != after.get(*key));
    let Some(key) = changed.max_by_key(|key| key.starts_with(stem)) else { return Ok(()) };
    let problem = format!("{key} must not change during {action}, but it has");
    Err(if key.starts_with(stem) { UndoError::Wrong(problem.into()) } else { disturbed(problem) })
}

/// Returns the revision and all keys after the writes.
async fn write(
    client: &Client<TcpChannel>,
    writes: &[RequestOp],
) -> Result<(i64, Keys), UndoError> {
    // Each write requires the oldest key to be unchanged. The next round deletes that key first, so a late write fails.
    let oldest = read(client).await?.1.into_values().min_by_key(|it| it.mod_revision);
    let oldest = oldest.ok_or_else(|| disturbed("the round has left no key"))?;
    let compare = vec![Compare::modified_at(oldest.key, oldest.mod_revision)];
    let mut kv = client.kv();
    for part in writes.chunks(KEYS_PER_WRITE) {
        let txn =
            TxnRequest { compare: compare.clone(), success: part.to_vec(), failure: Vec::new() };
        let response = timeout(LIMIT, kv.txn(txn)).await.map_err(disturbed)?.map_err(disturbed)?;
        if !response.get_ref().succeeded {
            return Err(disturbed("a key has changed after its round"));
        }
    }
    read(client).await
}

async fn read(client: &Client<TcpChannel>) -> Result<(i64, Keys), UndoError> {
    let response =
        timeout(LIMIT, client.kv().range(RangeRequest::all())).await.map_err(disturbed)?;
    let response = response.map_err(disturbed)?.into_inner();
    let keys = response.kvs.into_iter().map(|it| (it.key.escape_ascii().to_string(), it));
    Ok((response.header.unwrap_or_default().revision, keys.collect()))
}
