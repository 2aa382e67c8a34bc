//! Chooses the member to which a client is connected.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use detcd_runtime::Runtime;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use openraft_rt::Instant as _;

/// How long a round that has a fallback waits for a better connection.
const FALLBACK_WAIT: Duration = Duration::from_secs(1);

/// A connection that one attempt of a round has opened.
#[derive(Debug)]
pub enum Candidate<C> {
    Good(C),
    /// Better than no connection, such as one to a learner.
    Fallback(C),
}

/// Runs the attempts in their order, and returns the first good connection, or else the first fallback, or else all
/// errors.
///
/// An attempt begins when the previous one has ended or has used up its `head_start`.
pub async fn dial_round<R: Runtime, C: Send>(
    attempts: Vec<impl Future<Output = Result<Candidate<C>, String>> + Send>,
    head_start: Option<Duration>,
) -> Result<C, Vec<String>> {
    let (mut waiting, mut running) = (VecDeque::from(attempts), FuturesUnordered::new());
    let (mut fallback, mut errors) = (None, Vec::new());
    loop {
        running.extend(waiting.pop_front());
        let limit = match waiting.is_empty() {
            true => fallback.is_some().then_some(FALLBACK_WAIT),
            false => head_start,
        };
        let ended = match limit {
            Some(limit) => R::timeout(limit, running.next()).await.unwrap_or(None),
            None => running.next().await,
        };
        match ended {
            Some(Ok(Candidate::Good(connection))) => return Ok(connection),
            Some(Ok(Candidate::Fallback(connection))) => fallback = fallback.or(Some(connection)),
            Some(Err(error)) => errors.push(error),
            None if waiting.is_empty() => return fallback.ok_or(errors),
            None => {}
        }
    }
}

/// Shares one connection `C` among callers. When it fails, the endpoints `E` after its own are tried in turn.
#[derive(Debug)]
pub struct Failover<R: Runtime, E, C> {
    /// The first one is tried next.
    endpoints: Mutex<VecDeque<E>>,
    /// The lock is held while dialing, so that only one caller dials at a time.
    current: tokio::sync::Mutex<Option<C>>,
    /// When the last round ended, if it reached no endpoint.
    failed_at: Mutex<Option<R::Instant>>,
    round_pause: Option<Duration>,
}

impl<R: Runtime, E: Clone + Send + Sync, C: Clone + Send> Failover<R, E, C> {
    /// With a `round_pause`, failed rounds are at least that far apart. Callers that have waited for such a round then
    /// fail without a round of their own, and so with an empty list of errors.
    pub fn new(endpoints: Vec<E>, round_pause: Option<Duration>) -> Self {
        Self {
            endpoints: Mutex::new(endpoints.into()),
            current: None.into(),
            failed_at: None.into(),
            round_pause,
        }
    }

    /// The endpoints in the order of the next round.
    pub fn endpoints(&self) -> Vec<E> {
        lock(&self.endpoints).iter().cloned().collect()
    }

    pub fn endpoint_count(&self) -> usize {
        lock(&self.endpoints).len()
    }

    /// Replaces the endpoints, and returns the new ones among them, which are tried first. The current connection stays
    /// in use.
    pub fn set_endpoints(&self, mut wanted: Vec<E>) -> Vec<E>
    where
        E: PartialEq,
    {
        let mut endpoints = lock(&self.endpoints);
        endpoints.retain(|endpoint| wanted.contains(endpoint));
        wanted.retain(|endpoint| {
            let is_new = !endpoints.contains(endpoint);
            if is_new {
                endpoints.push_front(endpoint.clone());
            }
            is_new
        });
        wanted
    }

    /// Whether the last round reached no endpoint.
    pub fn is_unreachable(&self) -> bool {
        lock(&self.failed_at).is_some()
    }

    /// Returns the current connection if it is usable. Otherwise dials each endpoint at most once.
    pub async fn connection<F: Future<Output = Result<C, String>> + Send>(
        &self,
        is_usable: impl FnOnce(&C) -> bool,
        dial: impl Fn(E) -> F + Sync,
    ) -> Result<C, Vec<String>> {
        let asked = R::Instant::now();
        let mut current = self.current.lock().await;
        current.take_if(|connection| !is_usable(connection));
        if let Some(connection) = &*current {
            return Ok(connection.clone());
        }
        let failed_at = *lock(&self.failed_at);
        if let (Some(failed_at), Some(pause)) = (failed_at, self.round_pause) {
            if failed_at > asked {
                return Err(Vec::new());
            }
            R::sleep_until(failed_at + pause).await;
        }
        let attempts = self.endpoints().into_iter().map(|endpoint| async {
            // If the dial hangs and the caller gives up, the next round begins at another endpoint.
            self.rotate();
            dial(endpoint).await.map(Candidate::Good)
        });
        let dialed = dial_round::<R, _>(attempts.collect(), None).await;
        *lock(&self.failed_at) = dialed.is_err().then(R::Instant::now);
        Ok(current.insert(dialed?).clone())
    }

    fn rotate(&self) {
        let mut endpoints = lock(&self.endpoints);
        let first = endpoints.pop_front();
        endpoints.extend(first);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use detcd_runtime::tokio::TokioRuntime;
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_round_passes_a_silent_endpoint_and_prefers_good_connections() {
        let silent = || pending().boxed();
        let fallback = || ready(Ok(Candidate::Fallback("learner"))).boxed();
        let good = ready(Ok(Candidate::Good("voter"))).boxed();
        let head_start = Some(Duration::from_millis(1));
        let round = |attempts| dial_round::<TokioRuntime, _>(attempts, head_start);
        assert_eq!(round(vec![silent(), fallback(), good]).await, Ok("voter"));
        assert_eq!(round(vec![fallback(), silent()]).await, Ok("learner"));
    }

    #[tokio::test]
    async fn a_cancelled_dial_and_a_failed_connection_each_lead_to_the_next_endpoint() {
        let failover = Failover::<TokioRuntime, _, _>::new(vec![1, 2, 3], None);
        assert_eq!(failover.connection(|_| true, |_| pending()).now_or_never(), None);
        for (is_usable, expected) in [(true, 2), (true, 2), (false, 3)] {
            assert_eq!(failover.connection(|_| is_usable, |it| ready(Ok(it))).await, Ok(expected));
        }
        let refused = failover.connection(|_| false, |it| ready(Err(it.to_string()))).await;
        assert_eq!(refused.unwrap_err(), ["1", "2", "3"]);
    }
}
