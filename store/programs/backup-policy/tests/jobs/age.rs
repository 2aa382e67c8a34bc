//! The age of the newest restorable moment.

use std::time::Duration;

use openraft_rt::AsyncRuntime as _;
use sim::SimRuntime as R;

use crate::world::{SECOND, World};

async fn age(world: &World) -> Option<Duration> {
    world.survey().await.newest().await.expect("the place can be read").map(|(_, age)| age)
}

#[test]
fn an_idle_cluster_stays_young_until_its_job_dies() {
    World::run(0, |mut world| async move {
        world.start(0, true);
        R::sleep(5 * SECOND).await;
        for _ in 0..400 {
            R::sleep(SECOND / 3).await;
            assert!(age(&world).await.is_some_and(|age| age < 7 * SECOND));
        }
        world.kill(0);
        R::sleep(20 * SECOND).await;
        assert!(age(&world).await > Some(19 * SECOND));
    });
}

#[test]
fn only_what_restores_counts() {
    World::run(0, |mut world| async move {
        world.job.every = Some(1_000_000_000 * SECOND);
        world.start(0, true);
        world.work(30 * SECOND).await;
        world.kill(0);
        R::sleep(SECOND).await;
        assert!(age(&world).await.is_some_and(|age| age < 3 * SECOND));

        let backup = world.place.backups().remove(0);
        let mut future = backup.clone();
        future.time += 3600 * SECOND;
        {
            let files = &mut *world.place.files();
            files.snapshots.insert(future, files.snapshots[&backup].clone());
            let folder = files.changes.entry(backup.clone()).or_default();
            folder.values_mut().nth(5).expect("each second has a file").clear();
        }
        assert!(age(&world).await > Some(20 * SECOND));
        world.place.files().snapshots.insert(backup, Vec::new());
        assert_eq!(age(&world).await, None);
    });
}
