//! Records one server's answers.

use detcd_api::Client;
use tonic::Status;

use super::cluster::PATIENCE;
use crate::channel::Channel;
use crate::fields::{self, Difference, Fields};
use crate::known_differences::{self, Exchange, Hits};
use crate::request::Request;
use crate::send;
use crate::server_state::ServerState;

#[derive(Default)]
pub(super) struct Transcript(Vec<(String, Option<Request>, Fields)>);

impl Transcript {
    pub(super) fn note(&mut self, question: &str, answer: Fields) {
        self.0.push((question.to_owned(), None, answer));
    }

    pub(super) fn note_request(&mut self, case: &str, request: Request, answer: Fields) {
        self.0.push((format!("{case}: {request}"), Some(request), answer));
    }

    /// Sends the requests one after another.
    pub(super) async fn run(
        &mut self,
        case: &str,
        client: &Client<Channel>,
        known: &mut ServerState,
        requests: impl IntoIterator<Item = Request>,
    ) {
        for request in requests {
            let answer = ask(client, known, request.clone()).await;
            self.note_request(case, request, answer);
        }
    }

    pub(super) fn compare(self, detcd: &Self, hits: &mut Hits) -> Vec<(String, Vec<Difference>)> {
        assert_eq!(self.0.len(), detcd.0.len(), "a story asks both servers the same");
        let mut compared = Vec::new();
        for ((question, request, etcd), (_, _, detcd)) in self.0.into_iter().zip(&detcd.0) {
            let mut differences = fields::differences(&etcd, detcd);
            if let Some(request) = &request {
                let exchange = Exchange { request, etcd: &etcd, detcd };
                differences = known_differences::unexplained(exchange, differences, hits);
            }
            compared.push((question, differences));
        }
        compared
    }
}

pub(super) async fn ask(
    client: &Client<Channel>,
    known: &mut ServerState,
    mut request: Request,
) -> Fields {
    known.resolve(&mut request);
    outcome(send::send(client, request, known)).await
}

/// A refusal and silence are compared like any answer.
pub(super) async fn outcome(call: impl Future<Output = Result<Fields, Status>>) -> Fields {
    let answer = tokio::time::timeout(PATIENCE, call).await;
    let answer = answer.unwrap_or_else(|_| Err(Status::unknown("no answer")));
    answer.unwrap_or_else(|status| send::refusal(&status))
}
