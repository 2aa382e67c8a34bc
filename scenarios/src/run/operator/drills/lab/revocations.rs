//! Changes what a user may do while a long read of that user runs. The read must then give no keys.

use detcd_api::Error;
use detcd_api::authpb::Permission;
use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;
use futures_util::future::join;

use super::{Experiment, Lab, REACTION, settings, wait};
use crate::run::operator::drills::login::{Login, enable_auth};
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::mistakes::{Checked, Trouble, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "revocations during reads",
    settings: |_| settings(1, |it| (it.sizes.chunk_rows, it.sizes.row_cache_bytes) = (1, 0)),
    perform: |lab| perform(lab).boxed(),
};

const NAME: &str = "reader";
const KEYS: usize = 100;

async fn perform(mut lab: Lab) -> Checked {
    let (client, name) = (lab.ready().await?, || NAME.to_owned());
    let writes = (0..KEYS).map(|key| PutRequest::new(format!("k{key}"), "").into());
    let txn = TxnRequest { success: writes.collect(), ..Default::default() };
    succeed("a transaction", client.kv().txn(txn)).await?;
    let root = enable_auth(&client, lab.channel(1).await?).await?;
    root.change("UserAdd", AuthUserAddRequest::new(NAME, NAME)).await?;
    root.change("RoleAdd", AuthRoleAddRequest { name: name() }).await?;
    let perm = Some(Permission { perm_type: 0, key: "k".into(), range_end: "l".into() });
    root.change("RoleGrantPermission", AuthRoleGrantPermissionRequest { name: name(), perm })
        .await?;
    root.change("UserGrantRole", AuthUserGrantRoleRequest { user: name(), role: name() }).await?;
    let login = AuthenticateRequest { name: name(), password: name() };
    let token = succeed("a login", client.auth().authenticate(login)).await?.token;
    let user = Login { channel: lab.channel(1).await?, token };
    // The rows leave the memory with the next commit.
    wait(300).await;
    let range =
        RangeRequest { serializable: lab.dice.percent(50), ..RangeRequest::between("k", "l") };
    user.change("Range", range.clone()).await?;

    let change = lab.dice.below(3);
    lab.members.host(1).preempt_for(REACTION);
    let reading = user.call("Range", range).map(|answer| (answer, lab.now()));
    let revoking = async {
        wait(20).await;
        let revoke = AuthUserRevokeRoleRequest { name: name(), role: name() };
        match change {
            0 => root.change("UserRevokeRole", revoke).await,
            1 => root.change("RoleDelete", AuthRoleDeleteRequest { role: name() }).await,
            _ => root.change("UserDelete", AuthUserDeleteRequest { name: name() }).await,
        }?;
        // An answer that was already on its way arrives meanwhile.
        wait(10).await;
        Ok(lab.now())
    };
    let ((answer, answered_at), revoked_at): (_, Checked<_>) = join(reading, revoking).await;
    if answered_at < revoked_at? {
        return Err(Trouble::Unsuitable);
    }
    let error = answer.err().and_then(|status| Error::from_status(&status));
    require(matches!(error, Some(Error::AuthOldRevision | Error::PermissionDenied)), || {
        format!("a read ends with {error:?} after its permission has ended")
    })
}
