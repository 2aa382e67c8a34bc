//! How a follower passes its clients' requests to a scripted leader.

use detcd_api::etcdserverpb::*;
use detcd_api::peer::*;
use detcd_api::{Client, Error};
use detcd_node::grpc::Channel;
use futures_util::future::join;
use prost::Message;
use tonic::Status;

use super::scripted_peer::{BLANK, Reply, ScriptedPeer, answer_as, unanswered};
use super::simulate;
use crate::operator::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Small commands share a stream, and a large one has its own call.
    Put(usize),
    Removal,
    Read,
}

pub(crate) const KINDS: [Kind; 4] = [Kind::Put(0), Kind::Put(40_000), Kind::Removal, Kind::Read];

#[derive(Default)]
struct Script {
    /// The follower must apply this index before it answers its client.
    index: u64,
    /// Only the first request gets the error.
    error: Option<PeerError>,
    requests: usize,
}

fn respond(script: &mut Script, method: &str, request: &[u8]) -> Reply {
    let (index, error) = (script.index, script.error.map(i32::from));
    let response = match method {
        "Forward" | "ForwardMany" => {
            use forward_reply::Result;
            let result = Some(outcome::Result::Put(PutResponse::default()));
            let outcome = Result::Outcome(Outcome { revision: 1, result });
            let (id, index) =
                (ForwardRequest::decode(request).unwrap().id, error.map_or(index, |_| 0));
            ForwardReply { index, result: Some(error.map_or(outcome, Result::Error)), id }
                .encode_to_vec()
        }
        "Reconfigure" => {
            let (index, error) = error.map_or((index, 0), |error| (0, error));
            ReconfigureReply { index, refusal: 0, error }.encode_to_vec()
        }
        "ReadIndex" => {
            use read_index_reply::Result;
            let result = Some(error.map_or(Result::Index(index), Result::Error));
            ReadIndexReply { result, term: 0 }.encode_to_vec()
        }
        _ => return unanswered(),
    };
    (script.error, script.requests) = (None, script.requests + 1);
    Ok(response)
}

pub(crate) async fn ask(client: &Client<Channel>, kind: Kind) -> Result<(), Status> {
    match kind {
        Kind::Put(bytes) => client.kv().put(PutRequest::new("a", vec![0; bytes])).await.map(drop),
        Kind::Removal => {
            client.cluster().member_remove(MemberRemoveRequest { id: 1 }).await.map(drop)
        }
        Kind::Read => client.kv().range(RangeRequest::key("a")).await.map(drop),
    }
}

/// The client's error. Without one, the follower repeats the request.
fn model(kind: Kind, error: PeerError) -> Option<Error> {
    match (kind, error) {
        (_, PeerError::NotLeader | PeerError::Timeout) => None,
        (_, PeerError::TooManyRequests) => Some(Error::RequestTooManyRequests),
        // The follower waits for the entry, which never comes.
        (Kind::Put(_), _) => Some(Error::Timeout),
        (Kind::Removal, _) => Some(Error::TimeoutDueToLeaderFail),
        (Kind::Read, _) => None,
    }
}

#[test]
fn a_follower_repeats_only_harmless_requests_and_answers_after_it_has_applied_the_index() {
    use PeerError::*;
    simulate(0..2, async |op, dice| {
        let leader = ScriptedPeer::replacing_leader(op).await;
        let client = op.api(2).await;
        let script = answer_as(op, 1, Script::default(), respond);
        // The stream to the dead leader has ended, and the follower opens the next one only after a second.
        leader.with_heartbeats(wait(1_200)).await;
        let errors = [NotLeader, LeaderChanged, Stopped, Unspecified, Timeout, TooManyRequests];
        let cases = KINDS.into_iter().flat_map(|kind| errors.map(|error| (kind, error)));
        for (kind, error) in dice.shuffled(cases.collect()) {
            let index = leader.next_id().index;
            *script.lock().unwrap() = Script { index, error: Some(error), requests: 0 };
            let asking = async { (ask(&client, kind).await, op.state(2).applied) };
            let committing = async {
                leader.append(BLANK).await;
                wait(200).await;
                leader.commit().await;
            };
            let ((answer, applied), ()) = leader.with_heartbeats(join(asking, committing)).await;
            let (due, case) = (model(kind, error), format!("{kind:?} with {error:?}"));
            let message = answer.as_ref().err().map(Status::message);
            assert_eq!(message, due.map(Error::message), "{case}");
            assert_eq!(script.lock().unwrap().requests, 1 + usize::from(due.is_none()), "{case}");
            assert!(due.is_some() || applied == index, "{case} is answered early");
        }
    });
}
