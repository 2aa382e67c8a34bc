//! Acts as a browser: reads the console and the debug pages, and opens a web socket.

use detcd_api::etcdserverpb::RangeRequest;
use futures_util::future::join;
use openraft_rt::AsyncRuntime;
use serde_json::{Value, json};
use sim::SimRuntime;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::requests::{accepted, answer};
use super::{Instructor, PATIENCE, POLL};
use crate::run::operator::mistakes::{Checked, Trouble, require};

/// Each request line, with the status of its response.
const STATUSES: [(&str, u16); 14] = [
    ("GET /health?serializable=true&exclude=NOSPACE", 200),
    ("GET /livez?verbose", 200),
    ("GET /readyz/linearizable_read", 200),
    ("GET /%76ersion", 200),
    ("POST /version", 405),
    ("GET /nothing", 404),
    ("GET //version", 307),
    ("GET /console", 307),
    ("GET /console/", 200),
    ("GET /console/nothing.js", 404),
    ("GET /debug/prefixes?depth=0", 400),
    ("OPTIONS /v3/kv/put", 200),
    ("POST /v3/kv/nothing", 404),
    ("POST /v3/kv/put", 400),
];
/// The key and the answer are the example of RFC 6455.
const UPGRADE: &str = "GET /v3/kv/put HTTP/1.1\r\nHost: member\r\nOrigin: http://page\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
    Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
const ACCEPTED_KEY: &str = "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=";
/// "page/a" in base64.
const PUT: &str = r#"{"key":"cGFnZS9h"}"#;

impl Instructor {
    pub(super) async fn pages(&mut self) -> Checked {
        let (leader, member) = (self.leader_among(1)?, self.any_member());
        for (line, expected) in STATUSES {
            let request = format!("{line} HTTP/1.1\r\nHost: member\r\nConnection: close\r\n\r\n");
            let response = self.exchange(member, &[request.as_bytes()]).await?;
            require(response.starts_with(&format!("HTTP/1.1 {expected} ")), || {
                format!("{line} gives {response:.200}")
            })?;
        }
        // A text frame whose mask is zero.
        let frame = [&[0x81, 0x80 | PUT.len() as u8, 0, 0, 0, 0], PUT.as_bytes()].concat();
        let response = self.exchange(member, &[UPGRADE.as_bytes(), &frame]).await?;
        let mut kv = self.connect(member).await?.kv();
        let read =
            async { accepted("a read", answer(kv.range(RangeRequest::key("page/a"))).await) };
        let later = async {
            SimRuntime::sleep(self.plan.heartbeat / 5).await;
            read.await
        };
        let (prefixes, read) =
            join(self.json(member, "/debug/prefixes?depth=1&millis=200"), later).await;
        let revision = read?.kvs.first().map_or(0, |kv| kv.mod_revision);
        require(
            response.contains(ACCEPTED_KEY)
                && response.contains(&format!(r#""revision":"{revision}""#)),
            || format!("the web socket answers {response} to the put at revision {revision}"),
        )?;

        let id = |member| self.members.id(member).map(|id| format!("{id:x}"));
        let (console, vars) =
            (self.json(member, "/console/members").await?, self.json(member, "/debug/vars").await?);
        let rows = console["members"].as_array().into_iter().flatten();
        let reachable = rows.filter(|row| row["progress"]["applied_index"].is_u64()).count();
        let facts = [
            ("the reads of page/", prefixes?["reads"]["prefixes"].take(), json!({ "cGFnZS8=": 1 })),
            ("the console's leader", console["leader"].clone(), json!(id(leader))),
            ("the console's member", console["member_id"].clone(), json!(id(member))),
            ("the console's count of members", json!(reachable), json!(self.members.count())),
            ("the leader in /debug/vars", vars["raft.status"]["lead"].clone(), json!(id(leader))),
        ];
        facts.into_iter().try_for_each(|(name, shown, truth)| {
            require(shown == truth, || format!("{name} is {shown} instead of {truth}"))
        })
    }

    async fn json(&self, member: usize, path: &str) -> Checked<Value> {
        let json = serde_json::from_str(&self.get(member, path).await?);
        json.map_err(|error| Trouble::Violation(format!("{path} is not JSON: {error}")))
    }

    /// Sends the parts with pauses over a new connection, and returns all bytes until the member closes it.
    pub(super) async fn exchange(&self, member: usize, parts: &[&[u8]]) -> Checked<String> {
        if self.plan.tls {
            return Err(Trouble::Unsuitable);
        }
        let exchanging = async {
            let mut stream = self.client.stream(member).await.ok()?;
            for part in parts {
                // The member may close the connection before it has all parts.
                let _ = stream.write_all(part).await;
                SimRuntime::sleep(POLL).await;
            }
            let mut received = Vec::new();
            let _ = stream.read_to_end(&mut received).await;
            Some(String::from_utf8_lossy(&received).into_owned())
        };
        let received = SimRuntime::timeout(PATIENCE, exchanging).await.ok().flatten();
        received.ok_or_else(|| {
            let first = String::from_utf8_lossy(&parts.concat()).into_owned();
            Trouble::Violation(format!(
                "member {member} keeps a connection open after {first:.80?}"
            ))
        })
    }
}
