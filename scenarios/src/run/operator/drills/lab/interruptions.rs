//! The cluster of the drill `interruptions`.

use futures_util::FutureExt;

use super::{Experiment, settings};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "interrupted requests",
    settings: |dice| {
        settings(*dice.pick(&[1, 2, 3, 3, 3, 5]), |it| {
            (it.snapshot_count, it.snapshot_catchup_entries) = (*dice.pick(&[8, 1_000]), 4);
            it.auto_disarm_no_space = false;
        })
    },
    perform: |mut lab| async move { lab.interruptions().await }.boxed(),
};
