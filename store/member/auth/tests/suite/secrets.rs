//! Tests the salts of passwords, and the limit on simple tokens.

use std::time::Duration;

use detcd_auth::{Owner, SimpleTokens, Tokens, password};
use detcd_machine::AuthCommand;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

#[test]
fn each_letter_of_a_salt_varies() {
    sim::run(1, || async {
        let mut hashes = Vec::new();
        for _ in 0..8 {
            hashes.push(password::hash::<SimRuntime>("same".to_owned(), 4).await.unwrap());
        }
        assert!((7..28).all(|place| hashes.iter().any(|it| it[place] != hashes[0][place])));
    });
}

#[test]
fn a_full_table_drops_the_least_recently_used_half_of_its_tokens() {
    const TOKENS_MAX: u64 = 100_000;
    sim::run(1, || async {
        let tokens = Tokens::<SimRuntime>::Simple(SimpleTokens::new(Duration::from_secs(600)));
        let (user, token) = ("u".to_owned(), "t".to_owned());
        let login = AuthCommand::Authenticate { user, auth_revision: 1, token };
        let is_valid =
            |index| tokens.owner(format!("t.{index}").as_bytes(), index) != Owner::Nobody;
        for index in 0..TOKENS_MAX {
            tokens.applied(index, &login);
            if index % 1_000 == 0 {
                SimRuntime::sleep(Duration::from_millis(2)).await;
            }
        }
        assert!(is_valid(0));
        tokens.applied(TOKENS_MAX, &login);
        let valid = [0, 1, 48_000, 52_000, TOKENS_MAX].map(is_valid);
        assert_eq!(valid, [true, false, false, true, true]);
    });
}
