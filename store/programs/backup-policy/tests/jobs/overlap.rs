//! Jobs overlap and are killed at any step, in a location that fails and has foreign files.

use std::num::NonZeroUsize;

use bytes::Bytes;
use chrono::DateTime;
use detcd_backup_policy::Backup;
use detcd_backup_policy::changes::{Catalog, FileName, Moment, Time};
use openraft_rt::AsyncRuntime as _;
use sim::SimRuntime as R;
use sim::random::dice::Dice;

use crate::world::{SECOND, World, leases_and_roles};

const SEEDS: u64 = 10;

#[derive(Clone, Copy, PartialEq)]
enum Trouble {
    Nothing,
    Retention,
    Overwriting,
    Clocks,
    Damage,
}

#[test]
fn listed_moments_restore_and_stay_listed() {
    campaign(Trouble::Nothing);
}

#[test]
fn listed_moments_restore_while_removals_fail() {
    campaign(Trouble::Retention);
}

#[test]
fn listed_moments_restore_if_jobs_replace_each_others_snapshots() {
    campaign(Trouble::Overwriting);
}

#[test]
fn listed_moments_restore_if_the_clocks_differ() {
    campaign(Trouble::Clocks);
}

#[test]
fn listed_moments_restore_if_files_are_damaged_or_lost() {
    campaign(Trouble::Damage);
}

fn campaign(trouble: Trouble) {
    let contested: usize =
        (0..SEEDS).map(|seed| World::run(seed, move |it| trial(it, trouble))).sum();
    assert!(contested as u64 > SEEDS / 2, "only {contested} names were wanted by two jobs");
}

/// Returns how many names two jobs have wanted.
async fn trial(mut world: World, trouble: Trouble) -> usize {
    let seed = world.seed;
    world.job.every = Some(*world.dice.pick(&[3, 7, 7, 3600]) * SECOND);
    world.job.retention.keep = NonZeroUsize::new(2).filter(|_| trouble == Trouble::Retention);
    world.place.files().overwrites = trouble == Trouble::Overwriting;
    world.place.files().failure_percent = *world.dice.pick(&[0, 3, 10]);
    for machine in 0..3 {
        if trouble == Trouble::Clocks {
            world.machines[machine]
                .host()
                .step_wall_clock(world.dice.millis(0..=1_500).as_nanos() as i64);
        }
        world.start(machine, true);
    }
    let mut listed = Vec::new();
    for _ in 0..16 {
        let lasting = world.dice.millis(1..=3_000);
        world.work(lasting).await;
        let machine = world.dice.index(3);
        match world.dice.below(10) {
            0..=3 => world.start(machine, true),
            4 | 5 => world.kill(machine),
            6 => (0..3).for_each(|machine| world.kill(machine)),
            7 if trouble == Trouble::Damage => damage(&mut world),
            _ => add_foreign_file(&mut world),
        }
        listed.extend(check(&mut world, trouble).await);
    }
    if trouble == Trouble::Nothing {
        let history = world.history().await;
        for moment in listed {
            world.restore(moment, &history).await;
        }
    }

    // One job is left, and the location works again.
    let healed = Time::now::<R>();
    world.place.files().failure_percent = 0;
    (1..3).for_each(|machine| world.kill(machine));
    world.start(0, true);
    world.work(3 * SECOND).await;
    if trouble != Trouble::Damage {
        // The pause before a snapshot doubles with each one of the period.
        R::sleep(world.job.every.map_or(SECOND, |period| 4 * period).min(80 * SECOND)).await;
        let history = world.history().await;
        let (route, file) = world.restore(Moment::Latest, &history).await;
        assert_eq!(route.revision, world.revision, "seed {seed}");
        assert_eq!(leases_and_roles(&file), leases_and_roles(&history), "seed {seed}");
    }
    if trouble == Trouble::Retention && world.job.every < Some(60 * SECOND) {
        R::sleep(15 * SECOND).await;
        let is_old = |it: &&Backup| Time::from(it.time) < healed;
        assert_eq!(world.place.backups().iter().find(is_old), None, "seed {seed}");
    }
    if trouble == Trouble::Nothing {
        let problems = world.checked().await.problems();
        assert!(
            problems.iter().all(|it| it.contains("are not stored")),
            "seed {seed}: {problems:?}"
        );
    }
    let contested = world.place.files().contested.len();
    (0..3).for_each(|machine| world.kill(machine));
    contested
}

/// Prefers the ends of the ranges.
fn choose_moments(catalog: &Catalog, dice: &mut Dice) -> Vec<Moment> {
    let revisions = catalog.revisions().into_iter().map(|it| (*it.start(), *it.end(), false));
    let times = catalog.times().into_iter().map(|it| (it.start().0, it.end().0, true));
    let mut moments = Vec::new();
    for (start, end, is_time) in revisions.chain(times) {
        for _ in 0..2 {
            let inner = dice.between(start as u64..=end as u64) as i64;
            let number = *dice.pick(&[start, inner, inner, end, end]);
            moments.push(if is_time {
                Moment::Time(Time(number))
            } else {
                Moment::Revision(number)
            });
        }
    }
    moments
}

/// Restores some of the listed moments, and returns them. No simulated time passes between the list and the restores.
async fn check(world: &mut World, trouble: Trouble) -> Vec<Moment> {
    let history = world.history().await;
    let catalog = world.checked().await.catalog();
    let listed = choose_moments(&catalog, &mut world.dice);
    for &moment in &listed {
        world.restore(moment, &history).await;
    }
    let end = catalog.revisions().into_iter().map(|it| *it.end()).max();
    if end.is_some() && ![Trouble::Damage, Trouble::Clocks].contains(&trouble) {
        let (route, _) = world.restore(Moment::Latest, &history).await;
        assert!(Some(route.revision) >= end, "seed {}: {route:?} is not the latest", world.seed);
    }
    listed
}

/// The file has a name that a job could have chosen.
fn add_foreign_file(world: &mut World) {
    let (dice, backups) = (&mut world.dice, world.place.backups());
    let time = Time::now::<R>().0 + *dice.pick(&[-2_000, 1_000, 2_000, 9_000_000]);
    let date = DateTime::from_timestamp(time / 1000, 0).expect("it is a date");
    let mut files = world.place.files();
    if backups.is_empty() || dice.percent(30) {
        let backup = Backup { time: date, label: world.job.label.clone() };
        files.snapshots.entry(backup).or_insert(b"foreign".to_vec());
        return;
    }
    // A foreign first file could not be told from a damaged one if no other file fits the snapshot. That is so in an
    // empty folder, and after the snapshot was replaced.
    let revision = world.revision + dice.below(9) as i64;
    let previous = dice.below(2).max(files.overwrites.into());
    let name =
        format!("{time}_{revision}_{}_{previous:08x}_{:08x}.v1", time - 1, dice.below(1 << 32));
    let name = FileName::parse(&name).expect("it is a name");
    if let Some(folder) =
        files.changes.get_mut(&backups[backups.len() - 1 - dice.index(backups.len().min(2))])
    {
        folder.insert(name, Bytes::from("foreign"));
    }
}

fn damage(world: &mut World) {
    let (dice, files) = (&mut world.dice, &mut *world.place.files());
    let names =
        files.changes.iter().flat_map(|(backup, it)| it.keys().map(|it| (backup.clone(), *it)));
    let Some((backup, name)) = dice.shuffled(names.collect()).pop() else { return };
    let folder = files.changes.entry(backup.clone()).or_default();
    match dice.below(3) {
        0 => _ = folder.remove(&name),
        1 => _ = folder.insert(name, Bytes::new()),
        _ => _ = files.snapshots.insert(backup, Vec::new()),
    }
}

#[test]
fn a_removal_that_hangs_holds_up_no_backup() {
    for with_changes in [false, true] {
        World::run(0, move |mut world| async move {
            world.place.files().removals_hang = true;
            (world.job.every, world.job.retention.keep) =
                (Some(100 * SECOND), NonZeroUsize::new(1));
            world.start(0, with_changes);
            R::sleep(700 * SECOND).await;
            assert!(world.place.backups().len() >= 6, "{:?}", world.place.backups());
        });
    }
}

#[test]
fn a_damaged_file_is_not_the_backup_of_its_period() {
    for with_changes in [false, true] {
        World::run(0, move |mut world| async move {
            world.job.every = Some(1_000_000_000 * SECOND);
            world.start(0, with_changes);
            R::sleep(5 * SECOND).await;
            world.kill(0);
            let mut junk = world.place.backups().remove(0);
            if with_changes {
                junk.time += SECOND;
            }
            world.place.files().snapshots.insert(junk.clone(), Vec::new());
            world.start(0, with_changes);
            R::sleep(20 * SECOND).await;
            assert_eq!(world.place.backups().iter().filter(|it| **it > junk).count(), 1);
        });
    }
}

#[test]
fn a_job_notices_that_its_snapshot_was_replaced() {
    World::run(0, |mut world| async move {
        world.job.every = Some(1_000_000_000 * SECOND);
        world.start(0, true);
        world.work(5 * SECOND).await;
        let (backup, other) = (world.place.backups().remove(0), world.history().await);
        world.place.files().snapshots.insert(backup, other);
        world.work(20 * SECOND).await;
        R::sleep(5 * SECOND).await;
        let (route, _) = world.restore(Moment::Latest, &world.history().await).await;
        assert_eq!(route.revision, world.revision);
        assert!(world.checked().await.problems()[0].contains("has replaced another snapshot"));
    });
}

#[test]
fn a_snapshot_without_changes_can_be_the_latest_moment() {
    World::run(0, |mut world| async move {
        world.start(0, true);
        world.work(5 * SECOND).await;
        world.kill(0);
        world.work(10 * SECOND).await;
        world.job.every = None;
        world.start(0, false);
        R::sleep(5 * SECOND).await;
        let history = world.history().await;
        let (route, file) = world.restore(Moment::Latest, &history).await;
        assert_eq!((route.revision, route.files.len()), (world.revision, 0));
        assert!(!leases_and_roles(&history).0.is_empty());
        assert_eq!(leases_and_roles(&file), leases_and_roles(&history));
    });
}

#[test]
fn a_newer_snapshot_makes_up_for_a_lost_file_of_changes() {
    World::run(0, |mut world| async move {
        world.start(0, true);
        world.work(5 * SECOND).await;
        world.kill(0);
        R::sleep(SECOND).await;
        world.place.files().changes.values_mut().for_each(|folder| drop(folder.pop_first()));
        assert!(world.survey().await.route(Moment::Latest).await.is_err());
        world.job.every = None;
        world.start(0, false);
        R::sleep(5 * SECOND).await;
        let (route, _) = world.restore(Moment::Latest, &world.history().await).await;
        assert_eq!((route.revision, route.files.len()), (world.revision, 0));
    });
}

#[test]
fn a_damaged_file_does_not_expire_the_last_good_backup() {
    World::run(0, |mut world| async move {
        world.job.every = None;
        world.start(0, false);
        R::sleep(5 * SECOND).await;
        let good = world.place.backups().remove(0);
        R::sleep(250 * SECOND).await;
        let junk = Backup { time: good.time + 250 * SECOND, ..good.clone() };
        world.place.files().snapshots.insert(junk, Vec::new());
        world.job.every = Some(100 * SECOND);
        world.job.retention.keep = NonZeroUsize::new(1);
        world.start(0, true);
        for _ in 0..1_200 {
            R::sleep(SECOND / 10).await;
            assert!(world.place.files().snapshots.values().any(|content| !content.is_empty()));
        }
        assert!(!world.place.backups().contains(&good));
    });
}
