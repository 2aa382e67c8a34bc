//! Lists the mistakes that an operator can make with a cluster. A mistake that is listed twice is drawn twice as often.

use crate::plan::Mistake;

pub(super) fn possible(members: usize) -> &'static [Mistake] {
    match members {
        1 => &[
            Mistake::FoundAgain,
            Mistake::FoundAgain,
            Mistake::ForceNewCluster,
            Mistake::RollingRestore,
            Mistake::WrongFlags,
        ],
        _ => &[
            Mistake::ForceNewCluster,
            Mistake::RollingRestore,
            Mistake::RollBackDisk,
            Mistake::MixUpFiles,
            Mistake::MixUpFiles,
            Mistake::WrongFlags,
            Mistake::EditDatabase,
            Mistake::EditDatabase,
        ],
    }
}
