//! What `doctor` knows about a cluster.

use detcd_runtime::Runtime as _;
use detcd_runtime::tokio::TokioRuntime;
use futures_util::future::join_all;

use super::certificates::{self, Expiry};
use super::clocks::{self, Offset};
use super::report::Check;
use crate::cli::Global;
use crate::failure::Result;
use crate::metrics::{Metrics, label};
use crate::survey::{MemberState, MemberView, Survey};

pub(super) struct Facts {
    /// Seconds since the Unix epoch.
    pub(super) now: f64,
    pub(super) members: Vec<MemberView>,
    /// Whether `members` has only those behind gRPC proxies.
    pub(super) is_proxied: bool,
    /// Each member's name and clock offset, or why the offset could not be measured.
    pub(super) clocks: Vec<(String, Result<Offset, String>)>,
    pub(super) certificates: Vec<Expiry>,
}

impl Facts {
    pub(super) async fn collect(survey: &mut Survey, global: &Global) -> Result<Self> {
        let members = survey.look().await;
        let links = &survey.links;
        let clocks = members.iter().map(|seen| async {
            Some((seen.name(), clocks::measure(links.get(&seen.member.id)?).await))
        });
        let clocks = join_all(clocks).await.into_iter().flatten().collect();
        let certificates = certificates::collect(survey, &members, global).await?;
        let (now, is_proxied) = (TokioRuntime::wall_clock().as_secs_f64(), survey.is_proxied);
        Ok(Self { now, members, is_proxied, clocks, certificates })
    }

    /// The members that answered, with their names.
    pub(super) fn readings(&self) -> impl Iterator<Item = (String, &MemberState)> {
        self.members.iter().filter_map(|seen| Some((seen.name(), seen.reading.as_ref().ok()?)))
    }

    /// Whether a leader with a quorum has a connection to the member.
    pub(super) fn is_connected_to_leader(&self, id: u64) -> bool {
        let leaders = self.readings().filter(|(_, it)| it.is_leader() && it.read.is_ok());
        let metrics = leaders.filter_map(|(_, it)| it.metrics.as_ref().ok());
        let mut peers = metrics.flat_map(|metrics| metrics.series("etcd_network_active_peers"));
        peers.any(|(labels, active)| {
            active > 0.0 && label(labels, "Remote") == Some(&format!("{id:x}"))
        })
    }

    /// Creates a check that needs data from members. If no member responded, the check is marked as skipped.
    pub(super) fn check(&self, name: &'static str) -> Check {
        let mut check = Check::new(name);
        if self.readings().next().is_none() {
            check.skip("no member answers");
        }
        check
    }

    /// Takes a value from each member's metrics, and reports the members that lack it as skipped.
    pub(super) fn measured<T>(
        &self,
        check: &mut Check,
        value: impl Fn(&Metrics) -> Option<T>,
    ) -> Vec<(String, T)> {
        let (mut values, mut lacking) = (Vec::new(), Vec::new());
        for (name, reading) in self.readings() {
            match reading.metrics.as_ref().map(&value) {
                Ok(Some(value)) => values.push((name, value)),
                Ok(None) => lacking.push(name),
                Err(reason) => check.skip(format!("no /metrics from {name}: {reason}")),
            }
        }
        if !lacking.is_empty() {
            check.skip(format!("the metric is missing on {}", lacking.join(", ")));
        }
        values
    }

    pub(super) fn name(&self, id: u64) -> String {
        let seen = self.members.iter().find(|seen| seen.member.id == id);
        seen.map_or_else(|| format!("{id:x}"), MemberView::name)
    }
}
