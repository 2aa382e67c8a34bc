//! Gives the watch service what it needs from the member: response headers, leader status and permission checks.

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::ResponseHeader;
use detcd_auth::Credential;
use detcd_machine::Requester;
use detcd_runtime::Runtime;
use detcd_watch as watch;
use futures_util::future::BoxFuture;
use tonic::metadata::MetadataMap;

use super::Replica;

impl<R: Runtime> watch::Member for Replica<R> {
    fn header(&self) -> ResponseHeader {
        let header = Replica::header(self);
        ResponseHeader {
            cluster_id: header.cluster_id,
            member_id: header.member_id,
            revision: header.revision,
            raft_term: header.raft_term,
        }
    }

    fn fragment_bytes_max(&self) -> usize {
        self.config().message_bytes_max()
    }

    fn has_leader(&self) -> bool {
        self.leadership().present_leader().is_some()
    }

    fn leader_lost(&self) -> BoxFuture<'static, ()> {
        let replica = self.clone();
        Box::pin(async move { replica.leadership().wait_until_leaderless().await })
    }

    fn permits(
        &self,
        metadata: &MetadataMap,
        key: Bytes,
        range_end: Bytes,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let replica = self.clone();
        let credential = Credential::of(metadata);
        Box::pin(async move {
            let by = replica.auth().identify(&credential).await;
            let by = by.map_err(|_| Error::InvalidAuthToken)?;
            replica
                .auth()
                .with_auth(|auth| auth.check_read(&by, &key, &range_end))
                .map_err(detcd_convert::auth_rejection)
        })
    }

    fn user(&self, metadata: &MetadataMap) -> BoxFuture<'static, Option<String>> {
        let replica = self.clone();
        let credential = Credential::of(metadata);
        Box::pin(async move {
            match credential {
                // A certificate names its user even before authentication is enabled.
                Credential::Certificate(user) => Some(user),
                credential => match replica.auth().identify(&credential).await {
                    Ok(Requester::User { name, .. }) => Some(name),
                    _ => None,
                },
            }
        })
    }
}
