//! Defines the actors that a plan can add to its clients and faults.

use scenario_language::named;

use crate::drill::Drill;

named! {
    pub enum Actor {
        /// Clients call every method of the API with random requests, and the model judges each answer.
        Callers = "callers",
        /// Members get extreme values for the settings that must not change any answer.
        Settings = "settings",
        /// A monitor compares metrics and health checks with the members' state.
        Monitor = "monitor",
        /// The operator makes snapshots from the files of members.
        Export = "export",
        /// The operator undoes changes from the backups.
        Undo = "undo",
        /// The cluster turns out to be an etcd cluster, and takes over its files.
        Takeover = "takeover",
    }
}

impl Actor {
    /// The name that turns on only this actor. Plans store such names, because a new field would break their users.
    pub(crate) fn drill(self) -> Drill {
        match self {
            Self::Callers => Drill::Oracle,
            Self::Settings => Drill::Limits,
            Self::Monitor => Drill::Monitoring,
            Self::Export => Drill::Export,
            Self::Undo => Drill::Moments,
            Self::Takeover => Drill::Takeover,
        }
    }

    /// The name under which reports count the runs in which this actor has done its work.
    pub(crate) fn description(self) -> String {
        format!("the actor {} did its work", self.name())
    }
}
