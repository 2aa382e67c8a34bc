//! Tests that a stopping member applies no further entries.

use detcd_machine::{Command, Put, Requester};
use detcd_state::Step;
use detcd_storage::Error;
use detcd_wal::Position;

use crate::member::Member;

#[tokio::test]
async fn a_closed_state_applies_no_entry_after_the_last_commit() {
    let member = Member::new().await;
    member.put("a").await;
    member.state.refuse_entries();
    let put = Command::Put(Put { key: "b".into(), ..Put::default() });
    for step in [Step::Blank, Step::Command(&Requester::Anonymous, &put)] {
        let position = Position { term: 1, node: 1, index: 2 };
        let applied = member.state.advance(position, step, |_| panic!("it is published")).await;
        assert!(matches!(applied, Err(Error::Stopped)));
    }
    member.state.storage().stop().await;
    assert_eq!(member.state.storage().durable(), Some(member.state.last_applied()));
}
