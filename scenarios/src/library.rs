//! The scripted scenarios that come with the program.

use crate::plan::Plan;
use crate::script::{ParseErrors, parse};

macro_rules! script {
    ($name:literal) => {
        ($name, include_str!(concat!("../scripts/", $name, ".txt")))
    };
}

/// The name and text of each script, in the order in which the scripts run.
const SCRIPTS: &[(&str, &str)] = &[
    script!("kill-member"),
    script!("kill-leader"),
    script!("power-loss-member"),
    script!("power-loss-all"),
    script!("minority-partition"),
    script!("majority-partition"),
    script!("leader-cut-off"),
    script!("one-way"),
    script!("flapping-links"),
    script!("pause-leader"),
    script!("quorum-lost"),
    script!("snapshot-catch-up"),
    script!("compaction-restarts"),
    script!("stalled-fsync"),
    script!("stalled-fsync-old-tail"),
    script!("leader-restarts-first"),
    script!("single-member"),
    script!("rolling-restart"),
    script!("broken-watches"),
    script!("stale-reads"),
    script!("reads-in-a-minority"),
    script!("reads-skip-a-paused-follower"),
    script!("failing-disks"),
    script!("failing-calls"),
    script!("full-disk"),
    script!("slow-disks"),
    script!("strange-clocks"),
    script!("bad-links"),
    script!("swizzle"),
    script!("woken-leader"),
    script!("auth-changes-under-load"),
    script!("repair-clears-corrupt-alarm"),
    script!("replace-all-members"),
    script!("replace-refused"),
    script!("stop-after-adding"),
    script!("learner-lags"),
    script!("remove-leader"),
    script!("remove-leader-after-adding"),
    script!("removed-leader-restarts"),
    script!("lone-founder-is-replaced"),
    script!("grow-and-shrink"),
    script!("power-loss-in-change"),
    script!("removed-and-cut-off"),
    script!("removed-before-it-began"),
    script!("removed-before-its-first-heartbeat"),
    script!("newcomer-disk-fails"),
    script!("move-leader"),
    script!("disk-lost"),
    script!("leases-and-leader-changes"),
    script!("leases-expire-together"),
    script!("leases-beyond-the-pace"),
    script!("leases-and-strange-clocks"),
    script!("renewals-by-a-slow-leader"),
    script!("keep-alives-through-followers"),
    script!("locks-under-partitions"),
    script!("elections-under-partitions"),
    script!("defragment-under-faults"),
    script!("defragment-full-disk"),
    script!("no-space"),
    script!("no-space-clears-itself"),
    script!("corrupt-alarm"),
    script!("snapshots-and-hashes"),
    script!("leader-comes-back"),
    script!("slow-watchers"),
    script!("bits-flip"),
    script!("damaged-disks"),
    script!("late-appends"),
    script!("late-founder-waits"),
    script!("last-entry-reaches-all"),
    script!("reads-of-a-new-leader"),
    script!("votes-and-power-losses"),
    script!("torn-writes"),
    script!("torn-tails-of-one-member"),
    script!("power-loss-in-start"),
    script!("power-loss-in-segment"),
    script!("power-loss-in-snapshot"),
    script!("transfer-and-cut"),
    script!("step-clock-signed-tokens"),
    script!("watch-fragments"),
    script!("narrow-watches"),
    script!("narrow-links"),
    script!("large-entry-on-narrow-link"),
    script!("restart-loops"),
    script!("half-open"),
    script!("bad-links-of-clients"),
    script!("clocks-wrong-from-the-start"),
    script!("disk-lost-and-replaced"),
    script!("misdirected-writes"),
    script!("hole-in-the-log"),
    script!("forgotten-requests"),
    script!("promote-lost-learner"),
    script!("lost-founder-newcomer-leads"),
    script!("far-apart-regions"),
    script!("far-apart-limit"),
    script!("far-apart-tuned-flags"),
    script!("slow-fsyncs"),
    script!("purges-on-slow-disks"),
    script!("lost-rows"),
    script!("one-slow-member"),
    script!("thin-links"),
    script!("renewals-race-revocations"),
    script!("auto-compaction"),
    script!("tls"),
    script!("reload"),
    script!("reload-broken"),
    script!("discovery"),
    script!("lost-disk-and-slow-founder"),
    script!("fast-failover"),
    script!("forward-stream-resets"),
    script!("snapshot-on-full-disk"),
    script!("purge-of-many-segments"),
    script!("slow-follower-keeps-up"),
    script!("first-write-after-snapshot"),
    script!("crash-in-vote"),
    script!("old-entries-on-a-quorum"),
    script!("old-tail-is-overwritten"),
    script!("new-leader-probes-short-log"),
    script!("uneven-followers"),
    script!("joint-needs-both-quorums"),
    script!("membership-is-overwritten"),
    script!("split-votes"),
    script!("longest-log-loses"),
    script!("snapshot-over-old-tail"),
    script!("longer-log-in-older-term"),
    script!("promotion-would-cost-quorum"),
    script!("backoff-ends"),
    script!("leases-keep-their-checkpoints"),
    script!("new-leader-changes-members"),
    script!("idle-leader-with-purged-log"),
    script!("power-loss-after-snapshot"),
    script!("power-loss-after-failed-fsync"),
    script!("defragment-during-snapshot"),
    script!("overwrites-do-not-grow"),
    script!("only-tombstones-remain"),
    script!("renewals-with-slow-followers"),
    script!("lagging-watches-and-snapshots"),
    script!("lagging-watches-are-compacted"),
    script!("fragments-then-progress"),
    script!("watches-on-a-cut-off-leader"),
    script!("leases-expire-on-skewed-clocks"),
    script!("leases-expire-after-elections"),
    script!("leases-while-one-member-grows"),
    script!("clean-stop"),
    script!("self-repair"),
    script!("rejoin-after-misdirection"),
    script!("clean-stop-with-backlog"),
    script!("clients-behind-a-proxy"),
    script!("proxy-turns-to-lagging-member"),
    script!("reads-meet-corrupt-alarm"),
    script!("json-clients"),
    script!("audit-log-names-its-gaps"),
    script!("backups-of-a-cut-off-member"),
    script!("changes-begin-during-outage"),
    script!("late-founder"),
    script!("settings-are-reloaded"),
    script!("proxy-with-tls"),
    script!("leader-dies-in-joint-consensus"),
    script!("random-calls"),
    script!("extreme-settings"),
    script!("monitored-partitions"),
    script!("restore-and-undo"),
    script!("export-and-takeover"),
    script!("mistake-force-new-cluster"),
    script!("mistake-rolling-restore"),
    script!("mistake-roll-back-disk"),
    script!("mistake-mix-up-files"),
    script!("mistake-wrong-flags"),
    script!("mistake-edit-database"),
    script!("mistake-found-again"),
];

/// Names of scripts in earlier releases, with the script that now covers each.
pub(crate) const RENAMED: [(&str, &str); 15] = [
    ("careless-clients", "extreme-settings"),
    ("drill-endings", "monitored-partitions"),
    ("drill-moments", "restore-and-undo"),
    ("drills-in-the-lab", "random-calls"),
    ("drills-of-answers", "random-calls"),
    ("drills-of-bad-input", "random-calls"),
    ("drills-of-costs", "random-calls"),
    ("drills-of-files", "export-and-takeover"),
    ("drills-of-leaders", "monitored-partitions"),
    ("drills-of-newcomers", "random-calls"),
    ("drills-of-peers", "random-calls"),
    ("drills-of-scaling-and-streams", "extreme-settings"),
    ("drills-of-users", "random-calls"),
    ("drills-of-work-in-the-lab", "extreme-settings"),
    ("repair-drills", "self-repair"),
];

pub fn all() -> Result<Vec<Plan>, (&'static str, ParseErrors)> {
    SCRIPTS.iter().map(|(name, text)| parse(name, text).map_err(|error| (*name, error))).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::{SCRIPTS, all};
    use crate::script::parse;

    #[test]
    fn every_script_is_understood_and_survives_printing() {
        for plan in all().unwrap_or_else(|(name, error)| panic!("{name}: {error}")) {
            let printed = plan.to_string();
            let again = parse(&plan.name, &printed)
                .unwrap_or_else(|error| panic!("{}: {error} in\n{printed}", plan.name));
            assert_eq!(again, plan);
            assert!(!plan.floors.is_empty(), "{} passes when nothing happens", plan.name);
            let last = plan.steps.last().map(|step| *step.at.end());
            assert!(last.is_some_and(|last| last <= plan.duration), "{}", plan.name);
        }
    }

    #[test]
    fn every_script_in_the_folder_is_in_the_program() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts");
        let mut files: Vec<String> = fs::read_dir(folder)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        files.sort();
        let mut names: Vec<String> =
            SCRIPTS.iter().map(|(name, _)| format!("{name}.txt")).collect();
        names.sort();
        assert_eq!(files, names);
    }
}
