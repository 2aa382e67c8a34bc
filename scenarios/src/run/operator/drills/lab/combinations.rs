//! The forms of the drill `combinations`.

use futures_util::FutureExt;
use sim::ClusterConfig;

use super::{Experiment, settings};
use crate::dice::Dice;

pub(super) const EXPERIMENTS: [Experiment; 6] = [
    Experiment {
        name: "reads",
        settings: one_member,
        perform: |mut lab| async move { lab.combine_reads().await }.boxed(),
    },
    Experiment {
        name: "writes",
        settings: one_member,
        perform: |mut lab| async move { lab.combine_writes().await }.boxed(),
    },
    Experiment {
        name: "permissions",
        settings: one_member,
        perform: |mut lab| async move { lab.combine_permissions().await }.boxed(),
    },
    Experiment {
        name: "random accounts",
        settings: one_member,
        perform: |mut lab| async move { lab.concentrate_on("Auth").await }.boxed(),
    },
    Experiment {
        name: "random keys",
        settings: one_member,
        perform: |mut lab| async move { lab.concentrate_on("KV").await }.boxed(),
    },
    Experiment {
        name: "random leases",
        settings: one_member,
        perform: |mut lab| async move { lab.concentrate_on("Lease").await }.boxed(),
    },
];

fn one_member(dice: &mut Dice) -> ClusterConfig {
    settings(1, |it| it.sizes.chunk_rows = *dice.pick(&[1, 3, 1_000]))
}
