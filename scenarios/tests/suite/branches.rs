//! Tests that a branch shares the past of its run, and has another future.

use std::time::Duration;

use scenarios::run::{Branch, Options, simulate};
use scenarios::script::parse;

#[test]
fn a_branch_differs_only_after_its_moment() {
    let plan = parse("test", "# A test.\nclients 2\nduration 2s\nquick-end yes\n").unwrap();
    let events =
        |branch| simulate(&plan, 1, &Options { branch, ..Options::default() }).history.events;
    let (run, branch) =
        (events(None), events(Some(Branch { at: Duration::from_secs(1), number: 0 })));
    let (first, _) = run.iter().zip(&branch).find(|(one, other)| one != other).unwrap();
    assert!((1_000_000..1_100_000).contains(&first.time()), "{first:?}");
}
