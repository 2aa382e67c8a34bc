//! The requests of operators and their monitoring.

use detcd_api::etcdserverpb::{
    HashKvRequest, HashKvResponse, HashRequest, HashResponse, MemberListRequest,
    MemberListResponse, StatusRequest, StatusResponse,
};

use super::Sweep;
use crate::connection::{Connection, method};
use crate::failure::{Result, ensure};
use crate::metric::Sample;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Admin {
    MemberList,
    Status,
    Hash,
    HashKv,
}

impl Admin {
    pub(super) async fn run(self, sweep: &Sweep<'_>) -> Result<Sample> {
        sweep.data(sweep.flags.scaled(5_000), 0).write_on(sweep.client()).await?;
        let expected = match self {
            Self::MemberList | Self::Status => {
                sweep.client().get("any".into()).await?.header.map(|header| header.member_id)
            }
            Self::HashKv => Some(self.ask(sweep.client()).await?),
            // This hash covers metadata, which a member may write at any time.
            Self::Hash => None,
        };
        sweep
            .measure_reads(sweep.clients.clone(), async |client, _| {
                let found = self.ask(client).await?;
                ensure!(
                    found != 0 && expected.is_none_or(|it| it == found),
                    "{self:?} gave {found}"
                );
                Ok(())
            })
            .await
    }

    /// Returns the id of the only member, or a hash.
    async fn ask(self, client: &Connection) -> Result<u64> {
        Ok(match self {
            Self::MemberList => {
                let request = MemberListRequest { linearizable: true };
                let MemberListResponse { members, .. } =
                    client.unary(method!("Cluster/MemberList"), &request).await?;
                ensure!(members.len() == 1, "{} members were listed", members.len());
                members[0].id
            }
            Self::Status => {
                let StatusResponse { leader, .. } =
                    client.unary(method!("Maintenance/Status"), &StatusRequest {}).await?;
                leader
            }
            Self::Hash => {
                let HashResponse { hash, .. } =
                    client.unary(method!("Maintenance/Hash"), &HashRequest {}).await?;
                hash.into()
            }
            Self::HashKv => {
                let HashKvResponse { hash, .. } =
                    client.unary(method!("Maintenance/HashKV"), &HashKvRequest::default()).await?;
                hash.into()
            }
        })
    }
}
