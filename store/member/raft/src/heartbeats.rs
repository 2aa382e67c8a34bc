//! Sends heartbeats to one follower.
//!
//! Heartbeats are sent at fixed intervals, without waiting for responses: a follower must hear from its leader often,
//! even if a round trip takes longer than the interval. openraft expects only one heartbeat in flight, so it attributes
//! the next response to the latest heartbeat. If the response belongs to an earlier heartbeat, openraft assumes a more
//! recent contact with the follower than there was, by at most one round trip. This does not affect reads, which
//! [`read_index`](super::read_index) confirms with its own requests.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use detcd_api::peer;
use detcd_api::peer::append_response::Result::Matched;
use detcd_runtime::Runtime;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt, StreamExt};
use openraft_rt::{AsyncRuntime, Instant};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Maximum number of unanswered heartbeats. A follower with a stalled disk answers none.
const UNANSWERED_MAX: usize = 64;

pub(super) type Answers = BoxStream<'static, Result<peer::AppendResponse, Status>>;

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Answer {
    pub(super) response: peer::AppendResponse,
    /// Whether the answer belongs to the latest heartbeat.
    pub(super) is_to_last: bool,
    /// Time from sending the heartbeat to reading this response.
    pub(super) round_trip: Duration,
}

pub(super) struct Heartbeats<R: Runtime> {
    stream: Option<Opened<R>>,
    /// Responses with a longer round trip are ignored.
    age_max: Duration,
}

struct Opened<R: Runtime> {
    requests: mpsc::Sender<peer::AppendRequest>,
    /// The follower's responses. The mutex is never locked. It only makes the boxed stream `Sync`, as openraft
    /// requires.
    answers: Mutex<Answers>,
    /// When the unanswered heartbeats were sent, oldest first.
    unanswered: VecDeque<<R as AsyncRuntime>::Instant>,
    /// Whether the stream has taken the latest heartbeat.
    has_last: bool,
}

impl<R: Runtime> Heartbeats<R> {
    pub(super) fn new(age_max: Duration) -> Self {
        Self { stream: None, age_max }
    }

    /// Sends a heartbeat. `open` opens a stream if there is none.
    pub(super) fn send(
        &mut self,
        request: peer::AppendRequest,
        open: impl FnOnce(ReceiverStream<peer::AppendRequest>) -> Answers,
    ) {
        // A follower ends the stream after a refusal, which must be read before the stream is replaced.
        let is_over = (self.stream.as_ref())
            .is_none_or(|stream| stream.requests.is_closed() && stream.unanswered.is_empty());
        if is_over {
            let (requests, receiver) = mpsc::channel(UNANSWERED_MAX);
            let answers = Mutex::new(open(ReceiverStream::new(receiver)));
            self.stream =
                Some(Opened { requests, answers, unanswered: VecDeque::new(), has_last: false });
        }
        let stream = self.stream.as_mut().expect("the stream was opened above");
        stream.has_last =
            stream.unanswered.len() < UNANSWERED_MAX && stream.requests.try_send(request).is_ok();
        if stream.has_last {
            stream.unanswered.push_back(Instant::now());
        }
    }

    /// Whether the stream is intact, and the follower may still answer its oldest heartbeat in time.
    pub(super) fn may_be_answered(&self) -> bool {
        let oldest = self.stream.as_ref().and_then(|stream| stream.unanswered.front());
        oldest.is_some_and(|sent_at| sent_at.elapsed() <= self.age_max)
    }

    /// Waits for a response. If it is a success for an earlier heartbeat, a newer response replaces it.
    /// The wait for newer responses ends `patience` after the call began. From then on, the call is cancel-safe.
    pub(super) async fn answer(&mut self, patience: Duration) -> Result<Answer, Status> {
        let Some(stream) = &mut self.stream else { return Err(ended()) };
        let answer = stream.newest_answer(self.age_max, patience).await;
        if !answer.as_ref().is_ok_and(|it| matches!(it.response.result, Some(Matched(_)))) {
            self.stream = None;
        }
        answer
    }
}

impl<R: Runtime> Opened<R> {
    /// openraft asks for only one response per heartbeat. So a backlog of responses shrinks only if some are skipped.
    async fn newest_answer(
        &mut self,
        age_max: Duration,
        patience: Duration,
    ) -> Result<Answer, Status> {
        let begin = <R as AsyncRuntime>::Instant::now();
        let mut answer = self.next_answer(age_max).await?;
        while !self.unanswered.is_empty() && matches!(answer.response.result, Some(Matched(_))) {
            let (next, left) =
                (self.next_answer(age_max), patience.saturating_sub(begin.elapsed()));
            let newer = if left.is_zero() {
                next.now_or_never()
            } else {
                R::timeout(left, next).await.ok()
            };
            let Some(newer) = newer else { break };
            answer = newer?;
        }
        Ok(answer)
    }

    async fn next_answer(&mut self, age_max: Duration) -> Result<Answer, Status> {
        let answers = self.answers.get_mut().unwrap_or_else(PoisonError::into_inner);
        loop {
            let response = answers.next().await.ok_or_else(ended)??;
            let Some(sent_at) = self.unanswered.pop_front() else { continue };
            let round_trip = sent_at.elapsed();
            if round_trip <= age_max {
                let is_to_last = self.has_last && self.unanswered.is_empty();
                return Ok(Answer { response, is_to_last, round_trip });
            }
        }
    }
}

fn ended() -> Status {
    Status::unavailable("the stream of heartbeats has ended")
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;
    use tokio_stream::wrappers::UnboundedReceiverStream;

    use super::*;

    const LONG: Duration = Duration::from_secs(3600);

    /// A fake follower. It answers with log conflicts only because a conflict carries an index, which the tests use to
    /// tell the responses apart.
    #[derive(Default)]
    struct Follower {
        sent: Option<mpsc::Receiver<peer::AppendRequest>>,
        answers: Option<mpsc::UnboundedSender<Result<peer::AppendResponse, Status>>>,
    }

    impl Follower {
        fn send(&mut self, heartbeats: &mut Heartbeats<TokioRuntime>, term: u64) {
            let vote = Some(peer::Vote { term, ..Default::default() });
            let request = peer::AppendRequest { vote, ..Default::default() };
            heartbeats.send(request, |requests| {
                let (answers, receiver) = mpsc::unbounded_channel();
                (self.sent, self.answers) = (Some(requests.into_inner()), Some(answers));
                UnboundedReceiverStream::new(receiver).boxed()
            });
        }

        /// The terms of the heartbeats received since the last call.
        fn heard(&mut self) -> Vec<u64> {
            let sent = self.sent.as_mut().expect("a stream was opened");
            std::iter::from_fn(|| sent.try_recv().ok()?.vote).map(|vote| vote.term).collect()
        }

        fn succeed(&self) {
            let result = Some(Matched(Default::default()));
            let answers = self.answers.as_ref().expect("a stream was opened");
            answers.send(Ok(peer::AppendResponse { result })).expect("the leader listens");
        }

        fn answer(&self, answer: Result<u64, Status>) {
            let response = answer.map(|index| {
                let id = peer::LogId { index, ..Default::default() };
                let result = Some(peer::append_response::Result::Conflict(id));
                peer::AppendResponse { result }
            });
            let answers = self.answers.as_ref().expect("a stream was opened");
            answers.send(response).expect("the leader listens");
        }
    }

    /// Polls for the next response, and returns its conflict index and `is_to_last`.
    fn next(heartbeats: &mut Heartbeats<TokioRuntime>) -> Option<Result<(u64, bool), tonic::Code>> {
        let answer = heartbeats.answer(Duration::ZERO).now_or_never()?;
        Some(answer.map_err(|status| status.code()).map(|answer| match answer.response.result {
            Some(peer::append_response::Result::Conflict(id)) => (id.index, answer.is_to_last),
            other => panic!("not a conflict: {other:?}"),
        }))
    }

    #[test]
    fn heartbeats_are_sent_without_waiting_for_responses() {
        let (mut heartbeats, mut follower) = (Heartbeats::new(LONG), Follower::default());
        for term in 1..=3 {
            follower.send(&mut heartbeats, term);
            assert_eq!((follower.heard(), next(&mut heartbeats)), (vec![term], None));
        }
        for term in 1..=3 {
            follower.succeed();
            let answer = heartbeats.answer(Duration::ZERO).now_or_never().unwrap().unwrap();
            assert_eq!(answer.is_to_last, term == 3);
        }
        assert_eq!(next(&mut heartbeats), None);
    }

    #[test]
    fn delayed_responses_leave_no_backlog() {
        let (mut heartbeats, mut follower) = (Heartbeats::new(LONG), Follower::default());
        (1..=3).for_each(|term| follower.send(&mut heartbeats, term));
        (1..=2).for_each(|_| follower.succeed());
        follower.answer(Ok(3));
        assert_eq!(next(&mut heartbeats), Some(Ok((3, true))));
    }

    #[tokio::test]
    async fn a_late_success_gives_way_to_the_response_that_is_on_its_way() {
        let (mut heartbeats, mut follower) = (Heartbeats::new(LONG), Follower::default());
        (1..=2).for_each(|term| follower.send(&mut heartbeats, term));
        follower.succeed();
        let mut answer = std::pin::pin!(heartbeats.answer(LONG));
        assert!(answer.as_mut().now_or_never().is_none());
        follower.succeed();
        assert!(answer.await.unwrap().is_to_last);
    }

    #[test]
    fn a_refusal_is_returned_although_the_stream_ends_behind_it() {
        let (mut heartbeats, mut follower) = (Heartbeats::new(LONG), Follower::default());
        follower.send(&mut heartbeats, 1);
        follower.answer(Ok(1));
        follower = Follower::default();
        follower.send(&mut heartbeats, 2);
        assert_eq!(next(&mut heartbeats), Some(Ok((1, false))));
        follower.send(&mut heartbeats, 3);
        assert_eq!(follower.heard(), [3]);
    }

    #[test]
    fn a_response_older_than_the_maximum_age_is_ignored() {
        // With a maximum age of zero, every response is too old. This models a leader that resumes after a pause and
        // then reads the responses to its earlier heartbeats.
        let (mut heartbeats, mut follower) = (Heartbeats::new(Duration::ZERO), Follower::default());
        follower.send(&mut heartbeats, 1);
        std::thread::yield_now();
        follower.answer(Ok(1));
        assert_eq!(next(&mut heartbeats), None);
    }

    #[test]
    fn a_stream_that_has_failed_is_opened_again() {
        let (mut heartbeats, mut follower) = (Heartbeats::new(LONG), Follower::default());
        assert_eq!(next(&mut heartbeats), Some(Err(tonic::Code::Unavailable)));
        follower.send(&mut heartbeats, 1);
        follower.answer(Err(Status::aborted("it is starting")));
        assert_eq!(next(&mut heartbeats), Some(Err(tonic::Code::Aborted)));
        follower.send(&mut heartbeats, 2);
        assert_eq!(follower.heard(), [2]);
        follower.answer(Ok(2));
        assert_eq!(next(&mut heartbeats), Some(Ok((2, true))));
    }

    #[test]
    fn unanswered_heartbeats_are_limited() {
        let (mut heartbeats, mut follower) = (Heartbeats::new(LONG), Follower::default());
        let mut heard = 0;
        for term in 0..200 {
            follower.send(&mut heartbeats, term);
            heard += follower.heard().len();
        }
        assert_eq!(heard, UNANSWERED_MAX);
    }
}
