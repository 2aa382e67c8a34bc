//! Minimizes a list of requests that etcd and detcd answer differently.

use std::io;

use crate::known_differences::Hits;
use crate::pair::{Finding, Pair};
use crate::request::{self, Request};

#[derive(Debug, Clone)]
pub struct Shrunk {
    /// The indexes of the kept requests in the original program.
    pub kept: Vec<usize>,
    /// The remaining requests after shrinking.
    pub requests: Vec<Request>,
    /// The remaining difference. Its `index` refers to `requests`.
    pub finding: Finding,
}

/// Removes requests from `program` while the servers still answer it differently: first halves,
/// then smaller pieces, then parts of the remaining requests.
///
/// Returns `None` if the difference does not recur on emptied servers. It then depended on requests that ran before
/// `program`.
pub async fn shrink(
    pair: &mut Pair,
    program: &[Request],
    finding: &Finding,
) -> io::Result<Option<Shrunk>> {
    let kept: Vec<usize> = (0..=finding.index).collect();
    let requests = program[..=finding.index].to_vec();
    let Some(mut best) = attempt(pair, kept, requests).await? else { return Ok(None) };
    let mut piece = best.kept.len() / 2;
    while piece > 0 {
        let mut at = 0;
        while at < best.kept.len() {
            let end = (at + piece).min(best.kept.len());
            let (mut kept, mut requests) = (best.kept.clone(), best.requests.clone());
            kept.drain(at..end);
            requests.drain(at..end);
            match attempt(pair, kept, requests).await? {
                Some(shorter) => best = shorter,
                None => at += piece,
            }
        }
        piece /= 2;
    }
    while let Some(simpler) = simplify(pair, &best).await? {
        best = simpler;
    }
    Ok(Some(best))
}

async fn simplify(pair: &mut Pair, best: &Shrunk) -> io::Result<Option<Shrunk>> {
    for at in 0..best.requests.len() {
        for simpler in request::simpler(&best.requests[at]) {
            let mut requests = best.requests.clone();
            requests[at] = simpler;
            let found = attempt(pair, best.kept.clone(), requests).await?;
            if found.is_some() {
                return Ok(found);
            }
        }
    }
    Ok(None)
}

async fn attempt(
    pair: &mut Pair,
    mut kept: Vec<usize>,
    mut requests: Vec<Request>,
) -> io::Result<Option<Shrunk>> {
    let Some(finding) = pair.run(&requests, &mut Hits::new()).await? else { return Ok(None) };
    kept.truncate(finding.index + 1);
    requests.truncate(finding.index + 1);
    Ok(Some(Shrunk { kept, requests, finding }))
}
