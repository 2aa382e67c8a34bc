//! Defines the drills that end a run.

use scenario_language::named;

named! {
    /// A task for the healed cluster. No other fault is active, so the outcome and its time are predictable.
    pub enum Drill {
        /// The leader is killed.
        Failover = "failover",
        /// The leader hands over to a follower.
        Transfer = "transfer",
        /// A member is cut off from the others.
        Isolation = "isolation",
        /// Many clients read and write at once.
        Crowd = "crowd",
        /// A learner that never starts is added, changed and removed.
        Learner = "learner",
        /// The membership is changed while a follower is down.
        Degraded = "degraded",
        /// No client sends a request.
        Idle = "idle",
        /// A downgrade is enabled and cancelled.
        Downgrade = "downgrade",
        /// Single requests of each kind reach every member.
        Latency = "latency",
        /// The leader's links to its followers fail, but a quorum stays connected.
        FlakyLinks = "flaky-links",
        /// A quorum is killed and restarted.
        Outage = "outage",
        /// Every member is asked for its health and its metrics.
        Monitoring = "monitoring",
        /// The alarm NOSPACE or CORRUPT is raised and cleared by hand.
        Alarm = "alarm",
        /// A follower is down during many simultaneous writes, and returns.
        CatchUp = "catch-up",
        /// Clients use a gRPC proxy with a namespace, a cache and a registration.
        Proxy = "proxy",
        /// The members take over the data directories of etcd members that were killed.
        Takeover = "takeover",
        /// A snapshot is made from the files of a killed member.
        Export = "export",
        /// Every method gets random requests, some of them damaged.
        RandomRequests = "random-requests",
        /// A browser asks a member for its pages, and opens a web socket.
        Pages = "pages",
        /// Clients break the rules of HTTP/2.
        RudeClients = "rude-clients",
        /// Leases reach their deadlines: with late renewals, in large numbers, or after a change of the leader.
        Leases = "leases",
        /// One kind of request is repeated, and leaves nothing behind.
        Churn = "churn",
        /// Random requests get the answers that an oracle predicts.
        Oracle = "oracle",
        /// A peer sends impossible messages.
        RoguePeer = "rogue-peer",
        /// Puts share syncs and commits, and maintenance frees space.
        Costs = "costs",
        /// A lock or an election changes its owner between compactions.
        Recipes = "recipes",
        /// A member is added, gets another URL, and starts.
        Newcomer = "newcomer",
        /// A user loses its access while its member is cut off.
        Lockout = "lockout",
        /// The same requests reach a small store and a large one.
        Scaling = "scaling",
        /// One stream creates and cancels lagging watchers during a compaction.
        Streams = "streams",
        /// The memory of a new member levels off while a consumer has stopped.
        Backlogs = "backlogs",
        /// In a new cluster, fixed tasks stay within their recorded costs.
        Budgets = "budgets",
        /// A new member with thousands of keys and many watchers agrees with a model.
        Bulk = "bulk",
        /// The oracle judges every combination of options in a new cluster.
        Combinations = "combinations",
        /// A log, a database, a follower or a founder runs by itself, and agrees with a model.
        Components = "components",
        /// A new member refuses files with valid checksums and invalid content.
        DamagedFiles = "damaged-files",
        /// Leases of a new cluster are renewed around their deadlines, under faults.
        Deadlines = "deadlines",
        /// Founders meet a discovery service that is full, broken or down.
        Discovery = "discovery",
        /// Some members of a new cluster get wrong values.
        Divergence = "divergence",
        /// A member of a new cluster stops or fails while it starts, or while requests wait.
        Endings = "endings",
        /// Members of a new cluster get forged responses and random requests from a peer.
        Forgeries = "forgeries",
        /// Founders start late or without their data.
        Founding = "founding",
        /// A follower of a new cluster gets a snapshot while it reads its old database.
        Installation = "installation",
        /// Faults interrupt the oracle's requests in a new cluster.
        Interruptions = "interruptions",
        /// A group without a quorum is cut off from a new cluster.
        Minorities = "minorities",
        /// A backup job stores the changes of a new cluster, and moments are restored and undone.
        Moments = "moments",
        /// A disk or a queue of a new cluster becomes full.
        Limits = "limits",
        /// A cluster that was forced or founded again meets its predecessor.
        Lineages = "lineages",
        /// A careless client of a new cluster stays within its memory, its turns and its limits.
        Overload = "overload",
        /// The members of a new cluster see their leader differently.
        PartialViews = "partial-views",
        /// Random membership changes in a new cluster get the answers of a model.
        Reconfiguration = "reconfiguration",
        /// Members of a new cluster replace damaged blocks, lost disks and wrong values by themselves.
        Repairs = "repairs",
        /// Members of a new cluster are forced to continue alone, under faults.
        Splits = "splits",
        /// A disk of a new cluster stalls at an awkward moment.
        Stalls = "stalls",
        /// The membership of a new cluster changes together with its leader.
        Succession = "succession",
        /// Each kind of trouble in a new cluster shows in its metric, its status or its log.
        Symptoms = "symptoms",
        /// A new cluster does its scheduled work on time.
        Timers = "timers",
        /// A new member gets forged tokens and wrong keys.
        Tokens = "tokens",
        /// The watchers of a new member lag, and are cancelled, revoked and compacted.
        WatchEndings = "watch-endings",
    }
}

impl Drill {
    /// The drills that start a cluster of their own.
    pub(crate) const IN_LAB: [Self; 29] = [
        Self::Backlogs,
        Self::Budgets,
        Self::Bulk,
        Self::Combinations,
        Self::Components,
        Self::DamagedFiles,
        Self::Deadlines,
        Self::Discovery,
        Self::Divergence,
        Self::Endings,
        Self::Forgeries,
        Self::Founding,
        Self::Installation,
        Self::Interruptions,
        Self::Limits,
        Self::Lineages,
        Self::Minorities,
        Self::Moments,
        Self::Overload,
        Self::PartialViews,
        Self::Reconfiguration,
        Self::Repairs,
        Self::Splits,
        Self::Stalls,
        Self::Succession,
        Self::Symptoms,
        Self::Timers,
        Self::Tokens,
        Self::WatchEndings,
    ];

    /// Whether late effects of the faults can make an attempt fail.
    pub(crate) fn is_timed(self) -> bool {
        !matches!(
            self,
            Self::Crowd
                | Self::Learner
                | Self::Degraded
                | Self::Downgrade
                | Self::Alarm
                | Self::Takeover
                | Self::Export
                | Self::RandomRequests
                | Self::Churn
                | Self::Newcomer
                | Self::Lockout
                | Self::Oracle
                | Self::RoguePeer
        )
    }

    /// Whether the drill leaves the cluster in a state in which no other drill can follow.
    pub(crate) fn is_last(self) -> bool {
        matches!(
            self,
            Self::Degraded
                | Self::Newcomer
                | Self::Lockout
                | Self::Downgrade
                | Self::Takeover
                | Self::RandomRequests
                | Self::Oracle
                | Self::RoguePeer
        )
    }

    /// The name under which reports count the runs with this drill.
    pub(crate) fn description(self) -> String {
        format!("the cluster did the drill {}", self.name())
    }
}
