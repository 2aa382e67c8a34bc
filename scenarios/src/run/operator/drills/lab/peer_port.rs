//! Calls a peer port as a browser, an etcd member or a client would.

use bytes::Bytes;
use futures_util::FutureExt;
use http::{Method, StatusCode};
use tonic::Code;
use tonic::body::Body;
use tower_service::Service;

use super::{Experiment, Lab, settings};
use crate::run::operator::drills::{PATIENCE, raw};
use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::workload::methods::{self, METHODS};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "strangers on the peer port",
    settings: |_| settings(1, |_| {}),
    perform: |lab| perform(lab).boxed(),
};

const MIXED: &str = "the cluster mixes etcd and detcd";
const PATHS: [&str; 3] = ["/version", "/raft/stream/message/1", "/detcd.peer.v1.Peer/Forward"];

fn warnings() -> u64 {
    let warnings = sim::log::warnings().into_iter();
    warnings.filter(|(message, _)| message.starts_with(MIXED)).map(|(_, count)| count).sum()
}

/// Requests with etcd's header cause one warning in total. Other requests cause none. Client RPCs get `Unimplemented`.
async fn perform(lab: Lab) -> Checked {
    lab.ready().await?;
    let refusal = || Trouble::Violation("the peer port does not answer".to_owned());
    let mut channel = lab.client.connect_as_peer(1).await.map_err(|_| refusal())?;
    for (header, due) in [("origin", 0), ("x-server-from", 1)] {
        let before = warnings();
        for (path, method) in PATHS.into_iter().zip([Method::GET, Method::GET, Method::POST]) {
            let request =
                http::Request::builder().method(method).uri(format!("http://member{path}"));
            let request = request.header("content-type", "text/plain").header(header, "2");
            let request = request.body(Body::empty()).expect("the request is valid");
            let status = channel.call(request).await.map_err(|_| refusal())?.status();
            require(status == StatusCode::UNSUPPORTED_MEDIA_TYPE, || {
                format!("{path} gives {status}")
            })?;
        }
        let given = warnings() - before;
        require(given == due, || format!("the header {header} causes {given} warnings"))?;
    }
    let connection = lab.connect_as_peer(1).await?;
    for path in METHODS.iter().map(methods::grpc_path) {
        let answer = raw::call(&connection, &path, None, Bytes::new(), PATIENCE).await;
        require(answer.as_ref().is_err_and(|it| it.code() == Code::Unimplemented), || {
            format!("the peer port answers {path} with {answer:?}")
        })?;
    }
    Ok(())
}
