//! Compares the servers while something is wrong. The same story runs on a cluster of each, and their answers are
//! compared afterwards.

mod alarms;
mod cluster;
mod memory;
mod outage;
mod streams;
mod transcript;
mod users;

use std::io;

use self::cluster::Cluster;
use self::transcript::Transcript;
use crate::fields::Difference;
use crate::known_differences::Hits;
use crate::pair::Setup;

/// A failure of the story's own steps, after which nothing can be compared.
type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum State {
    /// A follower has lost both other members.
    NoLeader,
    /// The leader and a follower have lost the other three members.
    Minority,
    /// Another member's quota is full, and then the alarm CORRUPT is raised.
    Alarms,
    /// Large requests and many streams meet a limit on memory.
    Memory,
    /// Users lose their rights and get them back while they watch.
    Users,
}

/// Returns each question with its unexplained differences.
pub async fn compare(
    setup: &Setup,
    state: State,
    seed: u64,
    hits: &mut Hits,
) -> io::Result<Vec<(String, Vec<Difference>)>> {
    // Equal ports give both clusters the same ids.
    let members = cluster::members(match state {
        State::Memory | State::Users => 1,
        State::NoLeader | State::Alarms => 3,
        State::Minority => 5,
    })?;
    let [mut etcd, mut detcd] = [Transcript::default(), Transcript::default()];
    for (binary, notes) in [(&setup.etcd, &mut etcd), (&setup.detcd, &mut detcd)] {
        let story = async {
            let mut cluster = Cluster::start(binary, &setup.folder, &members, state).await?;
            match state {
                State::NoLeader => outage::play(&mut cluster, &[1], seed, notes).await,
                State::Minority => outage::play(&mut cluster, &[0, 1], seed, notes).await,
                State::Alarms => alarms::play(&cluster.clients[0], seed, notes).await,
                State::Memory => memory::play(&cluster.clients[0], seed, notes).await,
                State::Users => users::play(&cluster.clients[0], seed, notes).await,
            }
        };
        story.await.map_err(|error| io::Error::other(format!("{}: {error}", binary.display())))?;
    }
    Ok(etcd.compare(&detcd, hits))
}
