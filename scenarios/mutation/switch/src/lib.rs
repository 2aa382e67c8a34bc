//! Turns on one of the mutants that a build of the member contains. Only the mutated copy of the source uses this.
//!
//! | variable | meaning |
//! |---|---|
//! | `MUTANT` | the id of the active mutant, in hexadecimal |
//! | `MUTANT_SURVEY` | a file that gets a line for each thread and each mutant that would change a result in it |

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::sync::LazyLock;
use std::{env, thread};

static ACTIVE: LazyLock<Option<u32>> = LazyLock::new(|| {
    let id = env::var("MUTANT").ok()?;
    Some(u32::from_str_radix(&id, 16).expect("MUTANT is a hexadecimal number"))
});

static SURVEY: LazyLock<Option<File>> = LazyLock::new(|| {
    let path = env::var_os("MUTANT_SURVEY")?;
    Some(OpenOptions::new().append(true).create(true).open(path).expect("the survey can be opened"))
});

thread_local! {
    static REPORTED: RefCell<BTreeSet<u32>> = const { RefCell::new(BTreeSet::new()) };
}

/// Whether the caller must behave as the mutant `id`.
pub fn is_on(id: u32) -> bool {
    if let Some(mut survey) = SURVEY.as_ref()
        && REPORTED.try_with(|reported| reported.borrow_mut().insert(id)) == Ok(true)
    {
        let line = format!("{id:08x} {}\n", thread::current().name().unwrap_or_default());
        survey.write_all(line.as_bytes()).expect("the survey can be written");
    }
    *ACTIVE == Some(id)
}

/// Chooses between the results of the original code and of the mutant `id`.
pub fn pick(id: u32, original: bool, mutated: bool) -> bool {
    if original != mutated && is_on(id) { mutated } else { original }
}
