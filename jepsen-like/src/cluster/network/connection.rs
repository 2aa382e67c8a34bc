//! Forwards connections between members, and applies the faults of their links.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{Direction, Link, Processes, source};

/// Maximum packet size. Delays and losses apply per packet.
const PACKET_BYTES: usize = 16 << 10;
/// Maximum number of packets in transit per direction of a connection.
const PACKETS_MAX: usize = 256;
/// TCP's minimum delay before a retransmission.
const RETRANSMISSION: Duration = Duration::from_millis(200);
/// A packet is lost at most this many times.
const LOSSES_MAX: u32 = 5;
/// Limit for the connections to one member. Further connections wait to be accepted. Members open only a few.
const CONNECTIONS_MAX: usize = 1_000;
/// A new connection is closed if its link stays cut for this long.
const OPENING_PATIENCE: Duration = Duration::from_secs(60);

/// The proxy of one member: accepts connections and forwards them to the member's peer port.
pub(super) async fn serve(
    listener: TcpListener,
    member: usize,
    target: u16,
    links: Arc<BTreeMap<Direction, watch::Sender<Link>>>,
    processes: Processes,
) {
    let Ok(own_port) = listener.local_addr().map(|address| address.port()) else { return };
    let (mut connections, mut sockets) = (JoinSet::new(), source::Sockets::default());
    loop {
        while connections.try_join_next().is_some() {}
        if connections.len() >= CONNECTIONS_MAX {
            connections.join_next().await;
        }
        let Ok((stream, from)) = listener.accept().await else {
            // Probably out of file descriptors; back off until a connection closes.
            sleep(Duration::from_millis(100)).await;
            continue;
        };
        // If no member process owns the socket, the connecting member has already closed it.
        let Some(opener) = sockets.member(&processes, from.port(), own_port) else { continue };
        let link = |direction| links.get(&direction).map(watch::Sender::subscribe);
        let (Some(there), Some(back)) = (link((opener, member)), link((member, opener))) else {
            continue;
        };
        connections.spawn(async move {
            // Ignore the error: it closes both sockets, so both members see a broken connection.
            let _ = forward(stream, target, there, back).await;
        });
    }
}

async fn forward(
    stream: TcpStream,
    target: u16,
    mut there: watch::Receiver<Link>,
    mut back: watch::Receiver<Link>,
) -> io::Result<()> {
    let opening = until_open(&mut there, &mut back);
    timeout(OPENING_PATIENCE, opening).await.map_err(|_| io::ErrorKind::TimedOut)?;
    let onward = TcpStream::connect((Ipv4Addr::LOCALHOST, target)).await?;
    stream.set_nodelay(true)?;
    onward.set_nodelay(true)?;
    let (from_opener, to_opener) = stream.into_split();
    let (from_member, to_member) = onward.into_split();
    let ended = tokio::try_join!(
        pass(from_opener, to_member, there.clone()),
        pass(from_member, to_opener, back.clone())
    );
    // Delay the close until the link works again, because a FIN or RST cannot cross a partition.
    until_open(&mut there, &mut back).await;
    ended.map(|((), ())| ())
}

/// Waits until neither direction of the link is cut.
async fn until_open(there: &mut watch::Receiver<Link>, back: &mut watch::Receiver<Link>) {
    while there.borrow().is_cut || back.borrow().is_cut {
        // `wait_for` fails only if its sender is dropped, and the senders live as long as the proxies.
        let _ = there.wait_for(|link| !link.is_cut).await;
        let _ = back.wait_for(|link| !link.is_cut).await;
    }
}

/// Forwards data in one direction, in order and with the link's delay.
async fn pass(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut link: watch::Receiver<Link>,
) -> io::Result<()> {
    let (queue, mut packets) = mpsc::channel::<(Instant, Vec<u8>)>(PACKETS_MAX);
    let faults = link.clone();
    let reading = async move {
        let mut buffer = vec![0; PACKET_BYTES];
        let mut due = Instant::now();
        loop {
            let length = from.read(&mut buffer).await?;
            if length == 0 {
                return Ok(());
            }
            due = due.max(Instant::now() + travel_time(&faults.borrow()));
            if queue.send((due, buffer[..length].to_vec())).await.is_err() {
                return Ok(());
            }
        }
    };
    let writing = async move {
        while let Some((due, packet)) = packets.recv().await {
            sleep_until(due).await;
            // `wait_for` fails only if its sender is dropped, and the sender lives as long as the proxies.
            let _ = link.wait_for(|link| !link.is_cut).await;
            to.write_all(&packet).await?;
        }
        let _ = link.wait_for(|link| !link.is_cut).await;
        to.shutdown().await
    };
    tokio::try_join!(reading, writing).map(|((), ())| ())
}

/// The travel time of a packet. TCP retransmits a lost packet, with a doubled delay after each loss.
fn travel_time(link: &Link) -> Duration {
    let mut random = rand::rng();
    let jitter = link.jitter.mul_f64(random.random());
    let is_lost = |_: &u32| random.random_range(0..100) < link.loss_percent;
    let losses: Duration =
        (0..LOSSES_MAX).take_while(is_lost).map(|n| RETRANSMISSION * 2_u32.pow(n)).sum();
    link.delay + jitter + losses
}
