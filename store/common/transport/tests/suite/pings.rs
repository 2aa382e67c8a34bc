//! Clients that ping too often are disconnected (G96).

use std::time::Duration;

use detcd_config::Config;
use openraft_rt::AsyncRuntime;
use sim::{ClusterConfig, Host, run_client};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::http2::{after_preface, frame, headers, open};
use crate::world::{R, SECOND};

const PING: u8 = 6;

/// Sends up to 20 pings and pauses for `distance` after each. If `has_stream` is set, it first opens an idle watch.
///
/// Returns two values:
/// - the number of pings sent before the member closed the connection, or `None` if it stayed open;
/// - the last bytes that the member sent.
async fn ping(host: &Host, distance: Duration, has_stream: bool) -> (Option<usize>, Vec<u8>) {
    let watch = if has_stream { headers(1) } else { Vec::new() };
    let mut connection = open(host, 2379, &after_preface(&watch)).await;
    let mut told = Vec::new();
    for number in 0..20 {
        let pause = R::sleep(distance);
        if connection.write_all(&frame(PING, 0, 0, &[7; 8])).await.is_err() {
            return (Some(number), told);
        }
        pause.await;
        let mut bytes = [0; 4096];
        match R::timeout(SECOND / 100, connection.read(&mut bytes)).await {
            Ok(Ok(0) | Err(_)) => return (Some(number), told),
            Ok(Ok(read)) => told = bytes[..read].to_vec(),
            Err(_) => {}
        }
    }
    (None, told)
}

fn pinging(distance: Duration, has_stream: bool) -> (Option<usize>, Vec<u8>) {
    // By default, the member allows one ping every 5 s, as etcd does. Pings that are sent at this interval may
    // arrive too early, because the simulated latency varies.
    let config = ClusterConfig { members: 1, member: Config::default(), ..Default::default() };
    run_client(1, config, async move |_, client| {
        R::sleep(5 * SECOND).await;
        ping(client.host(), distance, has_stream).await
    })
}

#[test]
fn g96_pings_at_the_allowed_interval_are_answered() {
    let (ended, told) = pinging(6 * SECOND, true);
    assert_eq!(ended, None);
    assert_eq!(told, frame(PING, 1, 0, &[7; 8]), "the last ping is acknowledged");
}

#[test]
fn g96_a_client_that_pings_too_often_is_disconnected() {
    for (distance, has_stream) in [(4 * SECOND, true), (60 * SECOND, false)] {
        let (ended, told) = pinging(distance, has_stream);
        assert!(ended.is_some_and(|pings| (3..8).contains(&pings)), "{ended:?} pings");
        let words = String::from_utf8_lossy(&told);
        assert!(words.ends_with("too_many_pings"), "{told:?}");
    }
}
