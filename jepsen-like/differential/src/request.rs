//! The requests that are sent to both servers, with functions to print and to simplify them.

use std::fmt;

use detcd_api::etcdserverpb::request_op::Request as Op;
use detcd_api::etcdserverpb::{
    AlarmRequest, CompactionRequest, DeleteRangeRequest, HashKvRequest, LeaseGrantRequest,
    LeaseKeepAliveRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest, MemberListRequest,
    MoveLeaderRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};

use crate::auth::{Call, Credentials};
use crate::fields;
use crate::symbol::Symbol;
use crate::watch::Step;

#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    Range(RangeRequest),
    Put(PutRequest),
    DeleteRange(DeleteRangeRequest),
    Txn(TxnRequest),
    Compact(CompactionRequest),
    LeaseGrant(LeaseGrantRequest),
    LeaseRevoke(LeaseRevokeRequest),
    LeaseTimeToLive(LeaseTimeToLiveRequest),
    LeaseKeepAlive(LeaseKeepAliveRequest),
    LeaseLeases,
    Alarm(AlarmRequest),
    HashKv(HashKvRequest),
    MemberList(MemberListRequest),
    MoveLeader(MoveLeaderRequest),
    Status,
    Watch(Vec<Step>),
    Auth(Call),
    /// A request with a user's token.
    As(Credentials, Box<Request>),
    /// Restarts the server, which keeps its data.
    Restart,
}

impl Request {
    /// The request without the `As` wrapper that names its user.
    pub fn bare(&self) -> &Self {
        match self {
            Self::As(_, request) => request.bare(),
            _ => self,
        }
    }

    /// All range requests in this request, including nested ones.
    pub fn ranges(&self) -> Vec<&RangeRequest> {
        match self {
            Self::Range(range) => vec![range],
            Self::Txn(txn) => ranges(txn),
            Self::Watch(steps) => steps.iter().flat_map(ranges_of_step).collect(),
            Self::As(_, request) => request.ranges(),
            _ => Vec::new(),
        }
    }
}

fn ranges_of_step(step: &Step) -> Vec<&RangeRequest> {
    match step {
        Step::Write(request) => request.ranges(),
        Step::Create(_) | Step::Cancel(_) => Vec::new(),
    }
}

fn ranges(txn: &TxnRequest) -> Vec<&RangeRequest> {
    let ops = txn.success.iter().chain(&txn.failure);
    ops.flat_map(|op| match &op.request {
        Some(Op::RequestRange(range)) => vec![range],
        Some(Op::RequestTxn(txn)) => ranges(txn),
        _ => Vec::new(),
    })
    .collect()
}

/// Longer values are cut off when a request is printed.
const VALUE_SHOWN_MAX: usize = 60;

/// Omits fields with default values. Prints placeholders for revisions and leases by name, such as `Current(-3)`.
impl fmt::Display for Request {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::As(who, request) = self {
            return write!(out, "{who:?} {request}");
        }
        let text = format!("{self:?}");
        write!(out, "{}: ", text.split(['(', ' ']).next().unwrap_or_default())?;
        let silent = ["0", "false", "b\"\"", "\"\"", "None"];
        for (path, value) in fields::of(self) {
            let path = path.split_once('.').map_or(path.as_str(), |(_, path)| path);
            if silent.contains(&value.as_str()) && !path.ends_with("request") {
                continue;
            }
            match value.parse().ok().and_then(Symbol::of) {
                Some(symbol) => write!(out, "{path}={symbol:?} ")?,
                None if value.len() > VALUE_SHOWN_MAX => {
                    write!(out, "{path}={value:.VALUE_SHOWN_MAX$}...({} letters) ", value.len())?;
                }
                None => write!(out, "{path}={value} ")?,
            }
        }
        Ok(())
    }
}

/// Returns simpler versions of the request, each with one part removed.
pub fn simpler(request: &Request) -> Vec<Request> {
    match request {
        Request::Txn(txn) => simpler_txns(txn).into_iter().map(Request::Txn).collect(),
        Request::Watch(steps) => simpler_lists(steps, simpler_steps).map(Request::Watch).collect(),
        Request::As(who, request) => {
            let with = |simpler| Request::As(who.clone(), Box::new(simpler));
            simpler(request).into_iter().map(with).collect()
        }
        _ => Vec::new(),
    }
}

/// For each item, the list without it, and then the lists with each of its `simpler` versions.
fn simpler_lists<T: Clone>(items: &[T], simpler: fn(&T) -> Vec<T>) -> impl Iterator<Item = Vec<T>> {
    (0..items.len()).flat_map(move |at| {
        let replacements = [None].into_iter().chain(simpler(&items[at]).into_iter().map(Some));
        replacements.map(move |item| [&items[..at], item.as_slice(), &items[at + 1..]].concat())
    })
}

fn simpler_steps(step: &Step) -> Vec<Step> {
    let Step::Write(request) = step else { return Vec::new() };
    simpler(request).into_iter().map(Box::new).map(Step::Write).collect()
}

fn simpler_txns(txn: &TxnRequest) -> Vec<TxnRequest> {
    let compares = simpler_lists(&txn.compare, |_| Vec::new());
    let successes = simpler_lists(&txn.success, simpler_ops);
    let failures = simpler_lists(&txn.failure, simpler_ops);
    compares
        .map(|compare| TxnRequest { compare, ..txn.clone() })
        .chain(successes.map(|success| TxnRequest { success, ..txn.clone() }))
        .chain(failures.map(|failure| TxnRequest { failure, ..txn.clone() }))
        .collect()
}

fn simpler_ops(op: &RequestOp) -> Vec<RequestOp> {
    let Some(Op::RequestTxn(inner)) = &op.request else { return Vec::new() };
    simpler_txns(inner).into_iter().map(RequestOp::from).collect()
}
