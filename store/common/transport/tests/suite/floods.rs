//! As with etcd, a client may cancel many requests at once and send many small messages. A flood of resets, settings or
//! pings ends its connection.

use detcd_api::etcdserverpb::{
    LeaseKeepAliveRequest, RangeRequest, WatchCreateRequest, WatchRequest,
};
use detcd_runtime::Connection;
use sim::Host;
use tokio::io::AsyncWriteExt;

use crate::http2::{PREFACE, frame, headers, headers_to, message, open, read_until};
use crate::world::with_member;

const DATA: u8 = 0;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;

/// Connects to the member, advertises large receive windows, and opens a watch on stream 1.
async fn connect(host: &Host, port: u16) -> Connection {
    // The setting 4 is INITIAL_WINDOW_SIZE.
    let settings = frame(SETTINGS, 0, 0, &[0, 4, 0x7f, 0xff, 0xff, 0xff]);
    let window = frame(WINDOW_UPDATE, 0, 0, &(1_u32 << 30).to_be_bytes());
    let create = WatchRequest::from(WatchCreateRequest::key("k"));
    let watch = [headers(1), frame(DATA, 0, 1, &message(&create))].concat();
    let opening = [&PREFACE[..], &settings, &window, &watch].concat();
    let mut connection = open(host, port, &opening).await;
    // Acknowledges the member's settings. Until then, the member accepts only 64 KiB per stream.
    let are_settings = |kind, flags, _, _: &_| kind == SETTINGS && flags == 0;
    assert!(read_until(&mut connection, are_settings).await, "the member sends its settings");
    connection.write_all(&frame(SETTINGS, 1, 0, &[])).await.expect("it is open");
    connection
}

/// The frames of a complete call of `Range`.
fn range(stream: u32) -> Vec<u8> {
    let read = frame(DATA, END_STREAM, stream, &message(&RangeRequest::key("k")));
    [headers_to(stream, "/etcdserverpb.KV/Range"), read].concat()
}

/// The frames of `calls` requests that are cancelled at once. The first request uses stream 3.
fn cancelled(calls: u32) -> Vec<u8> {
    let call = |number| {
        let stream = 3 + 2 * number;
        [range(stream), frame(RST_STREAM, 0, stream, &8_u32.to_be_bytes())].concat()
    };
    (0..calls).flat_map(call).collect()
}

#[test]
fn thousands_of_requests_may_be_cancelled_at_once() {
    with_member(async |client| {
        const CALLS: u32 = 10_000;
        let mut connection = connect(client.host(), 2379).await;
        connection.write_all(&cancelled(CALLS)).await.expect("it is open");
        let last = 3 + 2 * CALLS;
        connection.write_all(&range(last)).await.expect("it is open");
        let answered = |_, flags, stream, _: &_| stream == last && flags & END_STREAM != 0;
        assert!(read_until(&mut connection, answered).await, "the connection was closed");
    });
}

#[test]
fn any_number_of_leases_may_be_renewed_at_once() {
    with_member(async |client| {
        const RENEWALS: usize = 40_000;
        let mut connection = connect(client.host(), 2379).await;
        let renewal = message(&LeaseKeepAliveRequest { id: i64::MAX });
        let renewals = frame(DATA, 0, 3, &renewal).repeat(RENEWALS);
        let headers = headers_to(3, "/etcdserverpb.Lease/LeaseKeepAlive");
        connection.write_all(&[headers, renewals].concat()).await.expect("it is open");
        let (mut answers, mut unread) = (0, Vec::new());
        let answered = |kind, _, stream, content: &[u8]| {
            if kind == DATA && stream == 3 {
                unread.extend(content);
            }
            while let Some([0, length @ ..]) = unread.first_chunk::<5>().copied() {
                let end = 5 + u32::from_be_bytes(length) as usize;
                if unread.len() < end {
                    break;
                }
                unread.drain(..end);
                answers += 1;
            }
            answers == RENEWALS
        };
        assert!(read_until(&mut connection, answered).await, "the connection was closed");
    });
}

#[test]
fn a_flood_ends_its_connection() {
    let settings = frame(SETTINGS, 0, 0, &[]).repeat(10_000);
    let pings = frame(PING, 0, 0, &[0; 8]).repeat(10_000);
    for (port, flood, reason) in [
        (2379, cancelled(100_000), "too_many_resets"),
        (2380, cancelled(100_000), "too_many_resets"),
        (2379, settings.clone(), "too_many_settings"),
        (2380, settings, "too_many_settings"),
        (2379, pings.clone(), "too_many_pings"),
        (2380, pings, "too_many_pings"),
    ] {
        let told = with_member(async move |client| {
            let mut connection = connect(client.host(), port).await;
            // The write fails if the member closes the connection meanwhile.
            let _ = connection.write_all(&flood).await;
            let mut told = Vec::new();
            let is_goaway = |kind, _, _, content: &[u8]| {
                told = content.to_vec();
                kind == GOAWAY
            };
            assert!(read_until(&mut connection, is_goaway).await, "no reason was given");
            told
        });
        assert!(told.ends_with(reason.as_bytes()), "{reason} on port {port}: {told:?}");
    }
}
