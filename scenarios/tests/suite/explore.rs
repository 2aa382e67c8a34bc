//! Tests the command `explore`.

use scenarios::explore::Explorer;

#[test]
fn the_search_reaches_new_states_whatever_the_number_of_jobs() {
    let states = |jobs| {
        let mut explorer = Explorer::new(0, None);
        [(); 2].map(|()| {
            assert_eq!(explorer.round(jobs), None);
            explorer.states()
        })
    };
    let [first, second] = states(2);
    assert!(0 < first && first < second, "{first} states, then {second}");
    assert_eq!(states(3), [first, second]);
}
