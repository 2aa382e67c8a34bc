//! Relays streams of keep-alives, and holds them back.

use std::time::Duration;

use detcd_api::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use futures_util::StreamExt;
use http::{Request, Response};
use tokio::time::sleep;
use tonic::body::Body;

use super::steps::Phase;
use super::{Ends, Injector, Ongoing};
use crate::Upstream;
use crate::call::Call;
use crate::frames::{self, Item};
use crate::monitor::Sender;

impl Injector {
    /// A gRPC stream cannot lose single messages. So the keep-alives arrive after the fault, as over a link that has
    /// dropped all packets for a while.
    pub(super) fn drop_keep_alives(&self, lasting: Duration) -> Ongoing {
        let (this, before) = (self.clone(), self.state().held_keep_alives);
        self.state().keep_alive_faults += 1;
        Ongoing::new(sleep(lasting), async move {
            this.change(|state| state.keep_alive_faults -= 1);
            let has_hit = this.state().held_keep_alives > before;
            has_hit.then_some(()).ok_or_else(|| "no new keep-alive arrived".to_owned())
        })
    }

    pub(super) async fn relay_keep_alives(
        self,
        ends: Ends,
        request: Request<Body>,
        upstream: Upstream,
    ) -> Response<Body> {
        let this = self.clone();
        let pass = move |item| this.clone().pass_keep_alive(ends, item);
        let response =
            upstream.send(request.map(|it| frames::body(frames::of(it).then(pass)))).await;
        if let Some(status) = frames::error_in_headers(response.headers()) {
            self.monitor(|it| it.stream_failed(ends, "keep-alive stream", status.message()));
            return response;
        }
        let pass = move |item| self.clone().pass_renewal(ends, item);
        response.map(|body| frames::body(frames::of(body).then(pass)))
    }

    async fn pass_keep_alive(self, ends: Ends, item: Item) -> Item {
        if let Some(LeaseKeepAliveRequest { id }) = frames::decode(&item) {
            let exchange =
                self.monitor(|it| it.began(ends, Sender::default(), Call::KeepAlive(id)));
            self.fire(Phase::Request, &exchange.call).await;
            if self.state().keep_alive_faults > 0 {
                self.state().held_keep_alives += 1;
                self.until(|state| state.keep_alive_faults == 0).await;
            }
        }
        item
    }

    async fn pass_renewal(self, ends: Ends, item: Item) -> Item {
        if let Some(LeaseKeepAliveResponse { id, ttl, .. }) = frames::decode(&item) {
            self.monitor(|it| it.renewed(ends, id, ttl));
            if ttl > 0 {
                self.fire(Phase::Reply, &Call::KeepAlive(id)).await;
            }
        } else if let Some(status) = frames::error(&item) {
            self.monitor(|it| it.stream_failed(ends, "keep-alive stream", status.message()));
        }
        item
    }
}
