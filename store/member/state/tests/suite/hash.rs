//! Operators compare hashes between members, which may run different releases.

use detcd_machine::*;
use futures_util::FutureExt;

use crate::member::Member;

#[tokio::test]
async fn the_hash_of_a_fixed_state_is_that_of_earlier_releases() {
    let put = |key: &'static str, value: &'static str, lease| {
        Command::Put(Put { key: key.into(), value: value.into(), lease, ..Put::default() })
    };
    let (user, role) = (|| "a user with a long name".to_owned(), || "role".to_owned());
    let (password, kind) = ("hash of a password".into(), PermissionKind::ReadWrite);
    let permission = Some(Permission { kind, key: "a".into(), range_end: "c".into() });
    let member = Member::new().await;
    for command in [
        put("a", "v", 0),
        put("a", "vv", 0),
        Command::Compact(Compact { revision: 3 }),
        put("a", "vvv", 0),
        put("b", "v", 0),
        Command::DeleteRange(DeleteRange { key: "b".into(), ..DeleteRange::default() }),
        put("b", "vv", 0),
        Command::Lease(LeaseCommand::Grant(LeaseGrant { id: 7, ttl: 3_600 })),
        put("c", "", 7),
        Command::Auth(AuthCommand::UserAdd { user: user(), password, no_password: false }),
        Command::Auth(AuthCommand::RoleAdd { role: role() }),
        Command::Auth(AuthCommand::RoleGrantPermission { role: role(), permission }),
        Command::Auth(AuthCommand::UserGrantRole { user: user(), role: role() }),
        Command::Alarm(AlarmCommand::Activate(Alarm { kind: AlarmKind::NoSpace, member: 5 })),
    ] {
        member.apply(command).await;
    }
    assert_eq!(member.state.hash_whole().await.unwrap(), (8, 316_601_739));
}

#[tokio::test]
async fn the_newest_hash_covers_the_writes_after_a_compaction_of_revision_0() {
    let member = Member::new().await;
    member.apply(Command::Compact(Compact { revision: 0 })).await;
    member.put("a").await;
    assert_eq!(member.state.newest_hash().await.unwrap().hash.span.revision, 2);
    let (_, before) = member.state.hash_whole().await.unwrap();
    member.put("b").await;
    assert_ne!(member.state.hash_whole().await.unwrap().1, before);
}

#[tokio::test]
async fn concurrent_hashes_share_a_pass_and_survive_its_cancellation() {
    let member = Member::new().await;
    for _ in 0..2_000 {
        member.put("a").await;
    }
    let expected = member.state.newest_hash().await.unwrap();
    let mut calls = [(); 3].map(|()| Box::pin(member.state.newest_hash()));
    for call in &mut calls {
        assert!(call.now_or_never().is_none(), "a long hash yields");
    }
    let [cancelled, successor, waiting] = calls;
    drop(cancelled);
    assert_eq!(successor.await.unwrap(), expected);
    assert_eq!(waiting.now_or_never().expect("the pass has ended").unwrap(), expected);
}
