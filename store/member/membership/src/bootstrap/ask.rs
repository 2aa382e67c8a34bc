//! Asks a peer for the members of its cluster.

use std::io;
use std::time::Duration;

use detcd_api::peer;
use detcd_api::peer::peer_client::PeerClient;
use detcd_config::Url;
use detcd_raft::plausibility::NUMBER_MAX;
use detcd_runtime::Runtime;
use detcd_tls::Dialer;
use detcd_transport::{self as transport, KeepAlive};
use http::{HeaderName, HeaderValue};

/// The text with which a member refuses calls while it loads its data or waits for a repair.
pub const STARTING: &str = "the member is starting";

/// Asks one member for the description of its cluster. Tries its URLs in turn, each for at most `patience`.
/// The error is `ResourceBusy` if the member is [starting](STARTING).
pub async fn describe<R: Runtime>(
    dialer: &Dialer,
    urls: &[String],
    request: &peer::DescribeRequest,
    patience: Duration,
) -> io::Result<peer::DescribeReply> {
    describe_as::<R>(None, dialer, urls, request, patience).await
}

/// Like [`describe`], for a running member that identifies itself with `header`.
pub async fn describe_as<R: Runtime>(
    header: Option<(HeaderName, HeaderValue)>,
    dialer: &Dialer,
    urls: &[String],
    request: &peer::DescribeRequest,
    patience: Duration,
) -> io::Result<peer::DescribeReply> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the member has no peer URL");
    for url in urls {
        match R::timeout(patience, ask::<R>(header.clone(), dialer, url, request, patience)).await {
            Ok(Ok(reply)) => return Ok(reply),
            Ok(Err(error)) if error.kind() == io::ErrorKind::ResourceBusy => return Err(error),
            Ok(Err(error)) => last = error,
            Err(_) => last = io::Error::new(io::ErrorKind::TimedOut, format!("{url}: no answer")),
        }
    }
    Err(last)
}

async fn ask<R: Runtime>(
    header: Option<(HeaderName, HeaderValue)>,
    dialer: &Dialer,
    url: &str,
    request: &peer::DescribeRequest,
    patience: Duration,
) -> io::Result<peer::DescribeReply> {
    let url = Url::parse(url).map_err(io::Error::other)?;
    let keep_alive = KeepAlive { interval: patience, timeout: patience, while_idle: true };
    let stream = dialer.connect::<R>(&url).await?;
    let opened = transport::connect_over::<R>(stream, &url.address(), keep_alive).await;
    let channel = opened.map_err(io::Error::other)?.with_header(header);
    let mut client = PeerClient::with_origin(channel, http::Uri::from_static("http://peer"));
    let reply = client.describe(*request).await;
    let refused = |status: tonic::Status| {
        let is_starting = status.message() == STARTING;
        let kind = if is_starting { io::ErrorKind::ResourceBusy } else { io::ErrorKind::Other };
        io::Error::new(kind, status.message().to_owned())
    };
    let reply = reply.map_err(refused)?.into_inner();
    // A member without data stores this term, and its next election could overflow it.
    if reply.term >= NUMBER_MAX {
        return Err(io::Error::other(format!("the term {} is out of range", reply.term)));
    }
    Ok(reply)
}
