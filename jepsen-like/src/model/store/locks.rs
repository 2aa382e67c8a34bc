//! The permissions for locks and elections. Their changes of keys reach the log as ordinary requests.

use detcd_api::authpb::permission::Type::{Read, Write};
use detcd_api::v3electionpb::{CampaignRequest, LeaderRequest, ResignRequest};
use detcd_api::v3lockpb::UnlockRequest;

use super::key_requests::blob;
use super::reply::{Answer, any, refuse};
use super::{Command, Store};
use crate::history::{Blob, lock_key, lock_prefix};

pub(super) const METHODS: [&str; 6] =
    ["Lock", "Unlock", "Campaign", "Proclaim", "Resign", "Leader"];

impl Store {
    pub(super) fn lock_or_election(&self, command: &Command) -> Answer {
        let (accounts, by, single) = (&self.tables.accounts, &command.by, Blob::default());
        let may = |access, key: &Blob| accounts.needs(by, access, key, &single);
        let may_change = |key: &Blob| may(Read, key).or(may(Write, key));
        let may_list = |name: &[u8]| {
            let end = [name, &b"0"[..]].concat();
            accounts.needs(by, Read, &lock_prefix(&name.into()), &end.into())
        };
        // The fields that matter here have the same numbers in `LockRequest` and `ProclaimRequest`.
        let forbidden = match command.method {
            "Lock" | "Campaign" => {
                let CampaignRequest { name, lease, .. } = command.request();
                let owners = may_list(&name).filter(|_| command.method == "Lock");
                may_change(&lock_key(&blob(&name), lease)).or(owners)
            }
            "Unlock" => may(Write, &blob(&command.request::<UnlockRequest>().key)),
            "Leader" => may_list(&command.request::<LeaderRequest>().name),
            _ => {
                command.request::<ResignRequest>().leader.and_then(|it| may_change(&blob(&it.key)))
            }
        };
        refuse([forbidden]).map(|()| any())
    }
}
