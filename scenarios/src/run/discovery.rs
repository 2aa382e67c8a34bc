//! Injects faults while the initial members (founders) bootstrap through discovery. Plan steps cannot do this, because
//! they begin after the first election.

use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::random::Stream;
use sim::{Host, SimRuntime};

use super::fault_log::Place;
use super::findings::Findings;
use super::members::Members;
use crate::dice::Dice;

/// The number of faults before the last founder starts, and again afterwards.
const FAULTS: usize = 5;
/// The time limit of discovery after the last fault.
const LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

impl Members {
    /// Injects the faults and waits for discovery to complete. Does nothing in a cluster without discovery.
    pub(super) async fn discover(&self, findings: &Findings) {
        let Some(service) = self.cluster.discovery() else { return };
        let mut dice = Dice::new(self.world.streams().source(Stream::Fault, "discovery"));
        let founders: Vec<usize> = self.all().collect();
        // Holding one founder back keeps discovery from completing before the first faults hit.
        let late = *dice.pick(&founders);
        self.kill(late);
        service.prepared().await;
        for fault in 0..2 * FAULTS {
            if fault == FAULTS {
                self.restart(late);
            }
            // A short pause hits the registration of a founder that has just started; a long one allows progress.
            let micros_max = *dice.pick(&[10_000, 1_000_000]);
            SimRuntime::sleep(Duration::from_micros(dice.between(0..=micros_max))).await;
            let (founder, lasting) = (*dice.pick(&founders), dice.millis(1..=1_500));
            match dice.below(4) {
                0 => self.cut_from_service(founder, service.host(), lasting).await,
                1 | 2 if self.is_up(founder) => {
                    self.power_loss(founder);
                    SimRuntime::sleep(lasting).await;
                    self.restart(founder);
                }
                _ => self.interrupt_service(service.host(), lasting).await,
            }
        }
        self.end_discovery(service.host(), findings).await;
    }

    /// Waits until all founders have bootstrapped, then stops the discovery service: they must not need it again.
    async fn end_discovery(&self, service: &Host, findings: &Findings) {
        let healed = self.world.true_time();
        while let Some(founder) = self.all().find(|founder| !self.status(*founder).has_begun) {
            if self.world.true_time() > healed + LIMIT {
                let limit = super::findings::seconds(LIMIT);
                let text = format!("member {founder} did not discover its peers within {limit}");
                findings.add_since(healed, "liveness: discovery", text);
                break;
            }
            SimRuntime::sleep(POLL).await;
        }
        service.power_loss();
    }

    /// Drops the service's responses but not the founder's requests, so the founder cannot tell whether it registered.
    async fn cut_from_service(&self, founder: usize, service: &Host, lasting: Duration) {
        let text = format!("answers of the discovery service to {founder} are lost");
        let fault = self.log.begin_incurable(Place::Network, text);
        let (from, to) = (service.id(), self.host(founder).id());
        self.network().cut(from, to);
        SimRuntime::sleep(lasting).await;
        self.network().reset_connections(from, to);
        self.network().heal(from, to);
        self.log.end(fault);
    }

    async fn interrupt_service(&self, service: &Host, lasting: Duration) {
        let text = "the discovery service has no power".to_owned();
        let fault = self.log.begin_incurable(Place::Network, text);
        service.power_loss();
        SimRuntime::sleep(lasting).await;
        service.restart();
        self.log.end(fault);
    }
}
