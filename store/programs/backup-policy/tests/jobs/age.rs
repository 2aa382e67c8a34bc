//! The age of the newest restorable moment.

use std::time::Duration;

use openraft_rt::AsyncRuntime as _;
use sim::SimRuntime as R;

use crate::lab::{Lab, SECOND};

async fn age(lab: &Lab) -> Option<Duration> {
    lab.survey().await.newest().await.expect("the place can be read").map(|(_, age)| age)
}

#[test]
fn an_idle_cluster_stays_young_until_its_job_dies() {
    Lab::run(0, |mut lab| async move {
        lab.start(0, true);
        R::sleep(5 * SECOND).await;
        for _ in 0..400 {
            R::sleep(SECOND / 3).await;
            assert!(age(&lab).await.is_some_and(|age| age < 7 * SECOND));
        }
        lab.kill(0);
        R::sleep(20 * SECOND).await;
        assert!(age(&lab).await > Some(19 * SECOND));
    });
}

#[test]
fn only_what_restores_counts() {
    Lab::run(0, |mut lab| async move {
        lab.job.every = Some(1_000_000_000 * SECOND);
        lab.start(0, true);
        lab.work(30 * SECOND).await;
        lab.kill(0);
        R::sleep(SECOND).await;
        assert!(age(&lab).await.is_some_and(|age| age < 3 * SECOND));

        let backup = lab.place.backups().remove(0);
        let mut future = backup.clone();
        future.time += 3600 * SECOND;
        {
            let files = &mut *lab.place.files();
            files.snapshots.insert(future, files.snapshots[&backup].clone());
            let folder = files.changes.entry(backup.clone()).or_default();
            folder.values_mut().nth(5).expect("each second has a file").clear();
        }
        assert!(age(&lab).await > Some(20 * SECOND));
        lab.place.files().snapshots.insert(backup, Vec::new());
        assert_eq!(age(&lab).await, None);
    });
}
