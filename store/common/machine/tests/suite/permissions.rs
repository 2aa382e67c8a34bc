//! Compares the permission checks of the machine, which merges the ranges of all permissions, with the model's.

use std::collections::BTreeSet;

use bytes::Bytes;
use detcd_api::authpb::permission::Type::{Read, Write};
use detcd_api::etcdserverpb::{
    AuthUserAddRequest, AuthUserGrantRoleRequest, AuthUserRevokeRoleRequest,
};
use detcd_convert::auth_rejection;
use detcd_machine::Requester;
use jepsen_like::history::Blob;
use jepsen_like::model::{self, Command, Span};
use proptest::prelude::*;

use crate::model::World;

const USER: &str = "user-1";
const CHANGES: [&str; 10] = [
    "RoleGrantPermission",
    "RoleGrantPermission",
    "RoleGrantPermission",
    "RoleRevokePermission",
    "UserGrantRole",
    "UserGrantRole",
    "UserRevokeRole",
    "RoleAdd",
    "RoleAdd",
    "RoleDelete",
];

/// Checks every range between the edges of present and earlier permissions.
fn check(world: &World, edges: &mut BTreeSet<Blob>) {
    let (auth, accounts) = (world.machine.auth(), world.generator.model().tables.accounts.clone());
    let granted = accounts.grants().into_iter().filter_map(|grant| grant.permission);
    let present = granted.flat_map(|(key, end, _)| [key, end]).chain([Blob::default()]);
    edges.extend(present.flat_map(|edge| [[edge.as_bytes(), &[0]].concat().into(), edge]));
    let edges = &*edges;
    let by = Requester::User { name: USER.to_owned(), auth_revision: auth.revision() };
    for (key, end) in edges.iter().flat_map(|key| edges.iter().map(move |end| (key, end))) {
        if key.is_empty() || !Span::new(key, end).contains(key.as_bytes()) {
            continue;
        }
        let [first, last] = [key, end].map(|it| Bytes::copy_from_slice(it.as_bytes()));
        let given = [auth.check_read(&by, &first, &last), auth.check_write(&by, &first, &last)];
        let right =
            [Read, Write].map(|it| accounts.needs(&model::Requester::user(USER), it, key, end));
        assert_eq!(given.map(|it| it.err().map(auth_rejection)), right, "{key:?} to {end:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]
    #[test]
    fn g83_a_range_is_permitted_if_and_only_if_every_key_of_it_is(
        seed in any::<u64>().no_shrink(),
        changes in 0..60,
    ) {
        let (mut world, mut edges) = (World::new(seed), BTreeSet::new());
        for user in ["root", USER] {
            world.apply(&Command::of_cluster("UserAdd", &AuthUserAddRequest::new(user, user)));
        }
        let root = AuthUserGrantRoleRequest { user: "root".to_owned(), role: "root".to_owned() };
        world.apply(&Command::of_cluster("UserGrantRole", &root));
        world.apply(&Command::of_cluster("AuthEnable", &()));
        for _ in 0..changes {
            world.apply_any(&CHANGES);
            // The role root would permit everything.
            let root = AuthUserRevokeRoleRequest { name: USER.to_owned(), role: "root".to_owned() };
            world.apply(&Command::of_cluster("UserRevokeRole", &root));
            if world.generator.dice.percent(7) {
                world.restart();
            }
            check(&world, &mut edges);
        }
    }
}
