//! Runs the members that the stand-ins ask for.

use std::cell::RefCell;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use client_faults::Injector;
use futures_util::{StreamExt, stream};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};

use super::flags::Flags;
use super::{READY, Socket};
use crate::cli::Setup;
use crate::cluster::Cluster;
use crate::{PROGRAM, Result};

const REQUEST_BYTES_MAX: u64 = 1 << 20;
const CLUSTERS_MAX: usize = 2_000;
/// The data stays in memory. This file in a data directory names its cluster and its member.
const MARKER: &str = "detcd-faults";

pub(crate) struct Servers<'a> {
    listener: UnixListener,
    setup: &'a Setup,
    /// Tells the markers of this run from those of earlier ones.
    run: String,
    clusters: RefCell<Vec<Founded>>,
    /// Lets the founders of a cluster find each other.
    turn: tokio::sync::Mutex<()>,
}

struct Founded {
    cluster: Arc<Cluster>,
    founders: Vec<String>,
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
            run: folder.display().to_string(),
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
        _ = stand_in.read_u8().await;
        let cluster = self.clusters.borrow()[index].cluster.clone();
        let now = cluster.injector().monitor(|it| it.journal.now());
        if cluster.switch_off(number).await {
            self.clusters.borrow_mut()[index].stopped = Some(now);
            // The suite has ended its server, so the clients need not recover.
            cluster.injector().monitor(|it| it.exited(PROGRAM));
            cluster.injector().end_faults();
        }
        Ok(())
    }

    async fn start(&self, request: &str, on_cluster: OnCluster<'_>) -> Result<(usize, usize)> {
        let flags: Flags = serde_json::from_str(request)?;
        let (marker, _turn) = (flags.data_dir().join(MARKER), self.turn.lock().await);
        let (index, number) = match self.marked(&marker) {
            Some(known) => known,
            None => self.place(&flags, on_cluster).await?,
        };
        let cluster = self.clusters.borrow()[index].cluster.clone();
        let marking = fs::create_dir_all(flags.data_dir())
            .and_then(|()| fs::write(&marker, format!("{index} {number} {}", self.run)));
        marking.map_err(|error| format!("cannot write {}: {error}", marker.display()))?;
        cluster.switch_on(number, |config| flags.apply(config)).await?;
        if let Some(stopped) = self.clusters.borrow_mut()[index].stopped.take() {
            // The watches that the stop has ended may belong to a finished test.
            cluster.injector().monitor(|it| it.returned(PROGRAM, stopped));
        }
        Ok((index, number))
    }

    /// The cluster and the member that have used a data directory in this run.
    fn marked(&self, marker: &Path) -> Option<(usize, usize)> {
        let text = fs::read_to_string(marker).ok()?;
        let (index, number) = text.strip_suffix(&self.run)?.trim_end().split_once(' ')?;
        let (index, number) = (index.parse().ok()?, number.parse().ok()?);
        let size = self.clusters.borrow().get::<usize>(index)?.cluster.size();
        (1..=size).contains(&number).then_some((index, number))
    }

    /// Finds the cluster that waits for this founder, or creates one.
    async fn place(&self, flags: &Flags, on_cluster: OnCluster<'_>) -> Result<(usize, usize)> {
        match fs::metadata(flags.data_dir().join("member")) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            _ => return Err("it cannot open etcd's data; give an empty --data-dir".into()),
        }
        let ((number, size), founders) = (flags.position()?, flags.founders());
        let waits = |it: &Founded| it.founders == founders && it.missing.contains(&number);
        if !self.clusters.borrow().iter().any(waits) {
            if flags.wants_to_join() {
                return Err("a member cannot join later; name it in every --initial-cluster".into());
            } else if self.clusters.borrow().len() == CLUSTERS_MAX {
                return Err(format!("a run has at most {CLUSTERS_MAX} clusters").into());
            }
            let cluster = Cluster::switched_off(size, Injector::new(self.setup.monitor())).await?;
            on_cluster(cluster.clone());
            let (founders, missing) = (founders.clone(), (1..=size).collect());
            self.clusters.borrow_mut().push(Founded { cluster, founders, missing, stopped: None });
        }
        let mut clusters = self.clusters.borrow_mut();
        let index = clusters.iter().rposition(waits).expect("a cluster waits");
        clusters[index].missing.retain(|it| *it != number);
        Ok((index, number))
    }
}
