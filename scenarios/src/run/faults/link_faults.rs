//! Injects the faults of links.
//!
//! `step/link_fault.rs` defines them.

use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::network::HostId;

use super::fault_log::Place;
use crate::dice::Dice;
use crate::run::cluster::links::{Link, both_directions};
use crate::run::steps::Steps;
use crate::step::{Degradation, LinkEnd, LinkFault, Who};

/// The interval between checks whether half-open connections were closed.
const POLL: Duration = Duration::from_millis(50);

impl Steps {
    pub(crate) async fn hit_links(&self, fault: &LinkFault, dice: &mut Dice) {
        match fault {
            LinkFault::Degrade { one, other, how, lasting } => {
                for link in self.selector.both_ways(one, other, dice).await {
                    let slot = (*how != Degradation::Clog).then(|| link.slot());
                    if !(fault.is_zero() && self.members.steps.skips_zero(slot)) {
                        self.degrade(link, how, *lasting);
                    }
                }
            }
            _ if fault.is_zero() && self.members.steps.skips_zero(None) => {}
            LinkFault::Partition(split, lasting) => self.partition(split, *lasting, dice).await,
            LinkFault::Cut(these, LinkEnd::Members(those), lasting) => {
                for (one, other) in self.selector.pairs(these, those, dice).await {
                    let link = Link::between(one, other);
                    self.cut(vec![link, link.reversed()], format!("cut {one} - {other}"), *lasting);
                }
            }
            LinkFault::Cut(who, LinkEnd::Clients, lasting) => {
                for member in self.selector.resolve(who, dice).await {
                    let text = format!("{member} cut from clients");
                    self.cut(vec![Link::to_clients(member)], text, *lasting);
                }
            }
            LinkFault::OneWay(from, to, lasting) => {
                for (from, to) in self.selector.pairs(from, to, dice).await {
                    let text = format!("cut {from} -> {to}");
                    self.cut(vec![Link::between(from, to)], text, *lasting);
                }
            }
            LinkFault::Flap { one, other, every, lasting } => {
                self.flap(one, other, *every, *lasting, dice).await;
            }
            LinkFault::Swizzle { every } => self.swizzle(*every, dice),
            LinkFault::Reset(one, other) => self.reset(one, other, dice).await,
            LinkFault::HalfOpen { one, other, is_one_way } => {
                self.half_open(one, other, *is_one_way, dice).await;
            }
        }
    }

    async fn reset(&self, one: &LinkEnd, other: &LinkEnd, dice: &mut Dice) {
        for link in self.selector.both_ways(one, other, dice).await {
            for (one, other) in self.members.links.machines(link) {
                self.members.network().reset_connections(one, other);
            }
            self.members.log.blink(Place::Network, format!("reset {}", link.words("-")));
        }
    }

    /// Makes the existing connections half-open. The fault ends when one side has closed them.
    async fn half_open(&self, one: &LinkEnd, other: &LinkEnd, is_one_way: bool, dice: &mut Dice) {
        let links = match is_one_way {
            true => self.selector.links(one, other, dice).await,
            false => self.selector.both_ways(one, other, dice).await,
        };
        for link in links {
            let machines = self.members.links.machines(link);
            let mut silenced = 0;
            for (from, to) in &machines {
                let back = || self.members.network().silence(*to, *from);
                silenced += self.members.network().silence(*from, *to);
                silenced += if is_one_way { 0 } else { back() };
            }
            if silenced == 0 {
                self.members.steps.skip_current("the link had no open connection".to_owned());
                continue;
            }
            let text = format!("half-open {}", link.words(if is_one_way { "->" } else { "-" }));
            let fault = self.members.log.begin_incurable(Place::Network, text);
            let members = self.members.clone();
            drop(SimRuntime::spawn(async move {
                let is_dead = |(one, other): &(HostId, HostId)| {
                    members.network().half_open_count(*one, *other) > 0
                };
                while machines.iter().any(is_dead) {
                    SimRuntime::sleep(POLL).await;
                }
                members.log.end(fault);
            }));
        }
    }

    async fn flap(
        &self,
        one: &Who,
        other: &Who,
        every: Duration,
        lasting: Duration,
        dice: &mut Dice,
    ) {
        let pairs = self.selector.pairs(one, other, dice).await;
        let (members, over, world) = (self.members.clone(), self.over.clone(), self.world.clone());
        let end = world.true_time() + lasting;
        let flapping = |(one, other): &(usize, usize)| {
            members.log.begin_curable(Place::Network, None, None, format!("flap {one} - {other}"))
        };
        let faults: Vec<_> = pairs.iter().map(flapping).collect();
        drop(SimRuntime::spawn(async move {
            while world.true_time() < end && !over.is_raised() {
                for (fault, pair) in faults.iter().zip(&pairs) {
                    members.links.hold(*fault, &both_directions([*pair]));
                }
                SimRuntime::sleep(every).await;
                if over.is_raised() {
                    return;
                }
                for fault in &faults {
                    members.links.release(*fault, |_| true);
                }
                SimRuntime::sleep(every).await;
            }
            faults.into_iter().for_each(|fault| members.log.end(fault));
        }));
    }

    fn degrade(&self, link: Link, how: &Degradation, lasting: Duration) {
        let word = match how {
            Degradation::Delay(_) => "delayed",
            Degradation::Loss(_) => "packet loss",
            Degradation::Bandwidth(_) => "throttled",
            Degradation::Clog => "clogged",
        };
        let text = format!("{word} {} {how}", link.words("-"));
        let members = &self.members;
        if *how == Degradation::Clog {
            members.links.clog(link, lasting);
            let fault = members.log.begin_incurable(Place::Network, text);
            return members.after(lasting, move |members| members.log.end(fault));
        }
        let fault = members.log.begin_curable(Place::Network, None, Some(link.slot()), text);
        members.links.degrade_link(link, how);
        members.after(lasting, move |members| {
            // A newer fault may have replaced this fault.
            if members.log.lasts(fault) {
                members.links.cure_link(link);
                members.log.end(fault);
            }
        });
    }

    /// Disconnects members one by one, and reconnects them in another order.
    fn swizzle(&self, every: Duration, dice: &mut Dice) {
        let leaving = dice.shuffled(self.members.all().collect());
        let returning = dice.shuffled(leaving.clone());
        let (members, over) = (self.members.clone(), self.over.clone());
        let text = format!("swizzle {leaving:?}, {returning:?}");
        let fault = members.log.begin_curable(Place::Network, None, None, text);
        drop(SimRuntime::spawn(async move {
            for member in leaving {
                if over.is_raised() {
                    return;
                }
                let others = members.all().filter(|other| *other != member);
                members.links.hold(fault, &both_directions(others.map(|other| (member, other))));
                SimRuntime::sleep(every).await;
            }
            for member in returning {
                if over.is_raised() {
                    return;
                }
                members.links.release(fault, |link| link.touches(member));
                SimRuntime::sleep(every).await;
            }
            if !over.is_raised() {
                members.log.end(fault);
            }
        }));
    }
}
