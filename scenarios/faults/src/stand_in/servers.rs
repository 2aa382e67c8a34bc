//! Runs the members that the stand-ins ask for.

use std::cell::RefCell;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use client_faults::Injector;
use detcd_node::config::Config;
use futures_util::{StreamExt, stream};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};

use super::flags::Flags;
use super::{READY, Socket};
use crate::cli::Setup;
use crate::cluster::{Cluster, certify_peers};
use crate::{PROGRAM, Result};

const REQUEST_BYTES_MAX: u64 = 1 << 20;
const CLUSTERS_MAX: usize = 2_000;
/// The data stays in memory. This file in a data directory names its cluster and its member.
const MARKER: &str = "detcd-faults";

pub(crate) struct Servers<'a> {
    listener: UnixListener,
    setup: &'a Setup,
    /// Its name also tells the markers of this run from those of earlier ones.
    folder: PathBuf,
    clusters: RefCell<Vec<Founded>>,
    /// Lets the founders of a cluster find each other.
    turn: tokio::sync::Mutex<()>,
}

struct Founded {
    cluster: Arc<Cluster>,
    /// The founders with their peer URLs, which tell the clusters of a suite apart.
    founders: String,
    /// The numbers of the members that have not started yet.
    missing: Vec<usize>,
    /// When the suite began to stop the last server, while no server runs.
    stopped: Option<Duration>,
}

/// Gets each new cluster before it serves.
type OnCluster<'a> = &'a dyn Fn(Arc<Cluster>);

impl<'a> Servers<'a> {
    pub(crate) fn listen(folder: &Path, setup: &'a Setup) -> Result<Self> {
        Ok(Self {
            listener: UnixListener::bind(Socket::inside(folder)?.path())?,
            setup,
            folder: folder.to_owned(),
            clusters: RefCell::default(),
            turn: tokio::sync::Mutex::default(),
        })
    }

    /// Returns only if the socket fails.
    pub(crate) async fn serve(&self, on_cluster: OnCluster<'_>) {
        let accept = |()| async { Some((self.listener.accept().await.ok()?.0, ())) };
        // A stand-in that has vanished needs no answer.
        let attend = |stand_in| async { _ = self.attend(stand_in, on_cluster).await };
        stream::unfold((), accept).for_each_concurrent(None, attend).await;
    }

    async fn attend(&self, stand_in: UnixStream, on_cluster: OnCluster<'_>) -> Result {
        let (mut stand_in, mut request) = (BufReader::new(stand_in), String::new());
        (&mut stand_in).take(REQUEST_BYTES_MAX).read_line(&mut request).await?;
        let (index, number) = match self.start(&request, on_cluster).await {
            Ok(started) => started,
            Err(error) => return Ok(stand_in.write_all(format!("{error}\n").as_bytes()).await?),
        };
        _ = stand_in.write_all(READY.as_bytes()).await;
        let cluster = self.clusters.borrow()[index].cluster.clone();
        tokio::select! {
            _ = stand_in.read_u8() => {}
            () = cluster.removal(number) => {}
        }
        let now = cluster.injector().monitor(|it| it.journal.now());
        if cluster.switch_off(number).await {
            self.note_end(index, now);
        }
        Ok(())
    }

    /// The suite has ended a cluster's last server, so the clients need not recover.
    fn note_end(&self, index: usize, now: Duration) {
        let founded = &mut self.clusters.borrow_mut()[index];
        founded.stopped = Some(now);
        founded.cluster.injector().monitor(|it| it.exited(PROGRAM));
        founded.cluster.injector().end_faults();
    }

    async fn start(&self, request: &str, on_cluster: OnCluster<'_>) -> Result<(usize, usize)> {
        let flags: Flags = serde_json::from_str(request)?;
        let (marker, turn) = (flags.data_dir().join(MARKER), self.turn.lock().await);
        let (index, number) = match self.marked(&marker) {
            Some(known) => known,
            None => self.place(&flags, on_cluster).await?,
        };
        let cluster = self.clusters.borrow()[index].cluster.clone();
        let marking = fs::create_dir_all(flags.data_dir()).and_then(|()| {
            fs::write(&marker, format!("{index} {number} {}", self.folder.display()))
        });
        marking.map_err(|error| format!("cannot write {}: {error}", marker.display()))?;
        // A join may have to wait until the suite starts another server.
        let joins = cluster.has_yet_to_join(number);
        let _turn = (!joins).then_some(turn);
        if let Err(error) = cluster.switch_on(number, |config| flags.apply(config)).await {
            if joins && cluster.is_switched_off() {
                self.note_end(index, cluster.injector().monitor(|it| it.journal.now()));
            }
            if cluster.has_yet_to_join(number) {
                // The next attempt may have a corrected `--initial-cluster`.
                _ = fs::remove_file(&marker);
            }
            return Err(error);
        }
        if let Some(stopped) = self.clusters.borrow_mut()[index].stopped.take() {
            // The watches that the stop has ended may belong to a finished test.
            cluster.injector().monitor(|it| it.returned(PROGRAM, stopped));
        }
        Ok((index, number))
    }

    /// The cluster and the member that have used a data directory in this run.
    fn marked(&self, marker: &Path) -> Option<(usize, usize)> {
        let text = fs::read_to_string(marker).ok()?;
        let (index, number) =
            text.strip_suffix(&*self.folder.to_string_lossy())?.trim_end().split_once(' ')?;
        let (index, number) = (index.parse().ok()?, number.parse().ok()?);
        let size = self.clusters.borrow().get::<usize>(index)?.cluster.size();
        (1..=size).contains(&number).then_some((index, number))
    }

    /// Finds the cluster that waits for this founder or that this member joins, or creates one.
    async fn place(&self, flags: &Flags, on_cluster: OnCluster<'_>) -> Result<(usize, usize)> {
        match fs::metadata(flags.data_dir().join("member")) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            _ => return Err("it cannot open etcd's data; give an empty --data-dir".into()),
        }
        let ((number, mut members), peer_tls) = (flags.members()?, certify_peers(&self.folder)?);
        members.iter_mut().for_each(|it| it.peer_tls = peer_tls.clone());
        let (founders, size) = (members[0].initial_cluster.clone(), members.len());
        let waits = |it: &Founded| it.founders == founders && it.missing.contains(&number);
        if !self.clusters.borrow().iter().any(waits) {
            if flags.wants_to_join() {
                return self.join(members.remove(number - 1), &members);
            } else if self.clusters.borrow().len() == CLUSTERS_MAX {
                return Err(format!("a run has at most {CLUSTERS_MAX} clusters").into());
            }
            let cluster =
                Cluster::switched_off(members, Injector::new(self.setup.monitor())).await?;
            on_cluster(cluster.clone());
            let (founders, missing) = (founders.clone(), (1..=size).collect());
            self.clusters.borrow_mut().push(Founded { cluster, founders, missing, stopped: None });
        }
        let mut clusters = self.clusters.borrow_mut();
        let index = clusters.iter().rposition(waits).expect("a cluster waits");
        clusters[index].missing.retain(|it| *it != number);
        Ok((index, number))
    }

    /// As in etcd, a member joins the cluster that answers at the peer URLs of the `others`.
    fn join(&self, member: Config, others: &[Config]) -> Result<(usize, usize)> {
        let clusters = self.clusters.borrow();
        let urls = || others.iter().flat_map(|it| &it.listen_peer_urls);
        let answers = |it: &Founded| urls().any(|url| it.cluster.has_peer_url(url));
        let index = clusters.iter().rposition(answers).ok_or(
            "cannot fetch cluster info from peer urls: no other member of --initial-cluster runs",
        )?;
        Ok((index, clusters[index].cluster.add(member)?))
    }
}
