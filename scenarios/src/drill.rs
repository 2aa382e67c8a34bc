//! Defines the words of the setting `drill`, which scripts of earlier releases use. Each word turns on some actors.

use scenario_language::named;

use crate::actor::Actor::{self, Callers, Monitor, Settings};

named! {
    pub enum Drill {
        Failover = "failover",
        Transfer = "transfer",
        Isolation = "isolation",
        Crowd = "crowd",
        Learner = "learner",
        Degraded = "degraded",
        Idle = "idle",
        Downgrade = "downgrade",
        Latency = "latency",
        FlakyLinks = "flaky-links",
        Outage = "outage",
        Monitoring = "monitoring",
        Alarm = "alarm",
        CatchUp = "catch-up",
        Proxy = "proxy",
        Takeover = "takeover",
        Export = "export",
        RandomRequests = "random-requests",
        Pages = "pages",
        RudeClients = "rude-clients",
        Leases = "leases",
        Churn = "churn",
        Oracle = "oracle",
        RoguePeer = "rogue-peer",
        Costs = "costs",
        Recipes = "recipes",
        Newcomer = "newcomer",
        Lockout = "lockout",
        Scaling = "scaling",
        Streams = "streams",
        Backlogs = "backlogs",
        Budgets = "budgets",
        Bulk = "bulk",
        Combinations = "combinations",
        Components = "components",
        DamagedFiles = "damaged-files",
        Deadlines = "deadlines",
        Discovery = "discovery",
        Divergence = "divergence",
        Endings = "endings",
        Forgeries = "forgeries",
        Founding = "founding",
        Installation = "installation",
        Interruptions = "interruptions",
        Minorities = "minorities",
        Moments = "moments",
        Limits = "limits",
        Lineages = "lineages",
        Overload = "overload",
        PartialViews = "partial-views",
        Reconfiguration = "reconfiguration",
        Repairs = "repairs",
        Splits = "splits",
        Stalls = "stalls",
        Succession = "succession",
        Symptoms = "symptoms",
        Timers = "timers",
        Tokens = "tokens",
        WatchEndings = "watch-endings",
    }
}

impl Drill {
    pub(crate) fn actors(self) -> &'static [Actor] {
        use Drill::*;
        match self {
            Limits => &[Settings],
            Monitoring => &[Monitor],
            Export => &[Actor::Export],
            Moments => &[Actor::Undo],
            Takeover => &[Actor::Takeover],
            Failover | Transfer | Isolation | FlakyLinks | Outage | Minorities | PartialViews
            | Idle | Pages | Symptoms => &[Callers, Monitor],
            Backlogs | Bulk | CatchUp | Churn | Components | Installation | Interruptions
            | Overload | Scaling | Stalls => &[Callers, Settings],
            _ => &[Callers],
        }
    }
}
