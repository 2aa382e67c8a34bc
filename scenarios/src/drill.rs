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
    }
}

impl Drill {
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
