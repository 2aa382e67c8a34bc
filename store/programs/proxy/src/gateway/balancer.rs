//! Chooses the endpoint for a connection.

use std::time::Duration;

use openraft_rt::Instant;

use crate::discovery::Endpoint;

pub(super) struct Balancer<I> {
    remotes: Vec<Remote<I>>,
    retry_delay: Duration,
}

struct Remote<I> {
    endpoint: Endpoint,
    failed: Option<I>,
    /// The `current_weight` of nginx's smooth weighted round robin: the endpoint with the most credit is picked.
    credit: i64,
}

impl<I: Instant> Balancer<I> {
    pub(super) fn new(endpoints: Vec<Endpoint>, retry_delay: Duration) -> Self {
        let remotes =
            endpoints.into_iter().map(|endpoint| Remote { endpoint, failed: None, credit: 0 });
        Self { remotes: remotes.collect(), retry_delay }
    }

    /// Picks an endpoint not in `tried`, by priority and then by weight, and returns its index and address. Endpoints
    /// that failed within `retry_delay` come last.
    pub(super) fn pick(&mut self, tried: &[usize], now: I) -> Option<(usize, String)> {
        let rank = |index: &usize| {
            let Remote { failed, endpoint, .. } = &self.remotes[*index];
            (failed.is_some_and(|failed| now - failed < self.retry_delay), endpoint.priority)
        };
        let mut candidates: Vec<_> =
            (0..self.remotes.len()).filter(|index| !tried.contains(index)).collect();
        let best = candidates.iter().map(rank).min()?;
        candidates.retain(|index| rank(index) == best);
        let mut total = 0;
        for index in &candidates {
            let remote = &mut self.remotes[*index];
            // RFC 2782 gives weight 0 a very small share.
            let share = (100 * i64::from(remote.endpoint.weight)).max(1);
            remote.credit += share;
            total += share;
        }
        let index = candidates.into_iter().min_by_key(|index| -self.remotes[*index].credit)?;
        self.remotes[index].credit -= total;
        Some((index, self.remotes[index].endpoint.url.address()))
    }

    pub(super) fn activate(&mut self, index: usize) {
        self.remotes[index].failed = None;
    }

    /// Marks the endpoint as failed. Returns true unless it was already marked.
    pub(super) fn deactivate(&mut self, index: usize, now: I) -> bool {
        self.remotes[index].failed.replace(now).is_none()
    }
}

#[cfg(test)]
mod tests {
    use detcd_config::Url;
    use openraft_rt_tokio::TokioInstant;

    use super::*;

    #[test]
    fn endpoints_are_picked_by_health_then_priority_then_weight() {
        let endpoint = |(priority, weight)| Endpoint {
            url: Url::parse("http://a:1").unwrap(),
            priority,
            weight,
        };
        let (now, delay) = (TokioInstant::now(), Duration::from_secs(60));
        let mut balancer = Balancer::new([(1, 2), (1, 1), (2, 9)].map(endpoint).into(), delay);
        let picks =
            |balancer: &mut Balancer<_>, now| [(); 3].map(|()| balancer.pick(&[], now).unwrap().0);
        assert_eq!(picks(&mut balancer, now), [0, 1, 0]);
        balancer.deactivate(0, now);
        assert_eq!(picks(&mut balancer, now), [1; 3]);
        balancer.deactivate(1, now);
        assert_eq!(picks(&mut balancer, now + delay / 2), [2; 3]);
        assert_eq!(picks(&mut balancer, now + delay), [0, 1, 0]);
        assert_eq!(balancer.pick(&[0, 2], now).unwrap().0, 1);
        assert_eq!(balancer.pick(&[0, 1, 2], now), None);
    }
}
