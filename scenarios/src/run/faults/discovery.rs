//! Injects faults while the initial members (founders) bootstrap through discovery. Plan steps cannot do this, because
//! they begin after the first election.

use std::time::Duration;

use detcd_node::observer::Observation;
use openraft_rt::AsyncRuntime;
use sim::cluster::Record;
use sim::random::Stream;
use sim::{Host, SimRuntime};

use super::fault_log::Place;
use crate::dice::Dice;
use crate::run::checks::findings::Findings;
use crate::run::cluster::members::Members;

/// The number of faults before the last founder starts, and again afterwards.
const FAULTS: usize = 5;
/// The time limit of discovery after the last fault.
const LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

/// Injects the faults and waits for discovery to complete. Does nothing in a cluster without discovery.
pub(crate) async fn discover(members: &Members, findings: &Findings) {
    let Some(service) = members.cluster.discovery() else { return };
    let mut dice = Dice::new(members.world.streams().source(Stream::Fault, "discovery"));
    let founders: Vec<usize> = members.all().collect();
    // One founder starts late, so that discovery cannot complete before the first faults.
    let late = *dice.pick(&founders);
    members.processes.kill(late);
    service.prepared().await;
    for fault in 0..2 * FAULTS {
        if fault == FAULTS {
            members.processes.restart(late);
        }
        // A short pause hits the registration of a founder that has just started; a long one allows progress.
        let micros_max = *dice.pick(&[10_000, 1_000_000]);
        SimRuntime::sleep(Duration::from_micros(dice.between(0..=micros_max))).await;
        let (founder, lasting) = (*dice.pick(&founders), dice.millis(1..=1_500));
        match dice.below(4) {
            0 => cut_from_service(members, founder, service.host(), lasting).await,
            1 | 2 if members.is_up(founder) => {
                members.processes.power_loss(founder);
                SimRuntime::sleep(lasting).await;
                members.processes.restart(founder);
            }
            _ => interrupt_service(members, service.host(), lasting).await,
        }
    }
    end_discovery(members, service.host(), findings).await;
}

/// Waits until all founders have bootstrapped, then stops the discovery service: they must not need it again.
async fn end_discovery(members: &Members, service: &Host, findings: &Findings) {
    let healed = members.world.true_time();
    // A founder that loses power before its log is durable bootstraps again.
    while let Some(founder) = members.all().find(|founder| !has_data(members, *founder)) {
        if members.world.true_time() > healed + LIMIT {
            let limit = crate::run::checks::findings::seconds(LIMIT);
            let text = format!("member {founder} did not discover its peers within {limit}");
            findings.add_since(healed, "liveness: discovery", text);
            break;
        }
        SimRuntime::sleep(POLL).await;
    }
    service.power_loss();
}

/// A late founder may receive a snapshot instead of entries.
fn has_data(members: &Members, founder: usize) -> bool {
    let has_installed = |record: &Record| {
        record.member == founder
            && matches!(record.observation, Observation::SnapshotInstalled { .. })
    };
    members.status(founder).durable > 0 || members.any_record(has_installed)
}

/// Starts the service again. A founder with an empty disk cannot know that it has bootstrapped before, so it waits for
/// the service.
pub(super) fn revive(members: &Members) {
    if let Some(service) = members.cluster.discovery().filter(|it| !it.host().is_running()) {
        service.host().restart();
    }
}

/// Drops the service's responses but not the founder's requests, so the founder cannot tell whether it registered.
async fn cut_from_service(members: &Members, founder: usize, service: &Host, lasting: Duration) {
    let text = format!("responses of the discovery service to member {founder} are lost");
    let fault = members.log.begin_incurable(Place::Network, text);
    let (from, to) = (service.id(), members.host(founder).id());
    members.network().cut(from, to);
    SimRuntime::sleep(lasting).await;
    members.network().reset_connections(from, to);
    members.network().heal(from, to);
    members.log.end(fault);
}

async fn interrupt_service(members: &Members, service: &Host, lasting: Duration) {
    let text = "the discovery service has no power".to_owned();
    let fault = members.log.begin_incurable(Place::Network, text);
    service.power_loss();
    SimRuntime::sleep(lasting).await;
    service.restart();
    members.log.end(fault);
}
