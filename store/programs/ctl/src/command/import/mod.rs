//! The `import` command: makes the cluster's keys equal to those in a file.

mod apply;
mod plan;

use std::path::Path;

use detcd_api::Error;

use self::plan::Step;
use super::arguments;
use crate::cli::{Global, Import};
use crate::failure::{Failure, Result};
use crate::key_file::{self, Entries, Format};
use crate::login::Login;
use crate::output::Say;
use crate::print::changes::Changes;
use crate::print::{Style, readable};
use crate::session::Session;

/// Transactions are split at this size, to stay below the server's default limit of 1.5 MiB.
const TXN_BYTES_MAX: usize = 1 << 20;

pub(super) async fn run(
    import: &Import,
    global: &Global,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let mut changes = Changes::new(arguments::is_json("import", style)?);
    let (entries, prefix) = input(import, global)?;
    let session = Session::open(global).await?;
    let has_values = import.dry_run && !import.keys_only;
    let options = plan::Options {
        prune: import.prune.then_some(prefix),
        ops_max: import.max_txn_ops,
        keeps_old_values: has_values,
    };
    let steps = plan::steps(&session, entries, &options).await?;
    let mut print = |steps: &[Step]| {
        for step in steps {
            let values = [step.old.as_deref(), step.new.as_deref().filter(|_| has_values)];
            say(changes.entry(step.kind(), &step.key, values).as_bytes());
        }
    };
    if import.dry_run {
        print(&steps);
    } else {
        apply::all(&session, &steps, import.max_txn_ops, &mut print).await?;
    }
    let remark = if import.dry_run { " (dry run: nothing was written)" } else { "" };
    say(changes.summary(remark).as_bytes());
    if import.exit_code { changes.require_none() } else { Ok(()) }
}

/// Checks the arguments and the whole file. Returns the file's entries and the prefix.
fn input<'a>(import: &'a Import, global: &Global) -> Result<(Entries, &'a [u8])> {
    let Some((file, rest)) = import.arguments.split_first() else {
        return Err(Failure::arguments("import needs a file, or - for stdin"));
    };
    let prefix = arguments::prefix("import", rest)?;
    // An empty prefix would prune the whole key space, and probably comes from an unset shell variable.
    if import.prune && prefix.is_empty() {
        return Err(Failure::arguments(
            "--prune needs a prefix that is not empty: import FILE PREFIX --prune",
        ));
    }
    if import.max_txn_ops == 0 {
        return Err(Failure::arguments("--max-txn-ops must be at least 1"));
    }
    if file == "-" && Login::is_asked_for(global) {
        let text = "stdin cannot hold both the file and the password; set ETCDCTL_PASSWORD";
        return Err(Failure::arguments(text));
    }
    let format = import.format.as_deref().map(Format::named).transpose()?;
    let entries = key_file::read(Path::new(file), format)?;
    if let Some(key) = entries.keys().find(|key| !key.starts_with(prefix)) {
        let (key, prefix) = (readable::text(key), readable::text(prefix));
        return Err(Failure::input(format!("the file's key {key} is outside the prefix {prefix}")));
    }
    // Empty input would prune every key under the prefix, and probably comes from a failed command in a pipeline.
    if import.prune && entries.is_empty() {
        let text =
            "the file has no keys, so --prune would delete everything; use del --prefix for that";
        return Err(Failure::input(text));
    }
    Ok((entries, prefix))
}

/// Adds context to the error of a transaction that failed before the import wrote anything. The transaction has `count`
/// keys, starting with `first`.
fn refused(failure: Failure, verb: &str, first: &[u8], count: usize) -> Failure {
    let cause = match failure.text == Some(Error::TooManyOps.to_string()) {
        true => "lower --max-txn-ops to the server's setting".to_owned(),
        false => format!("cannot {verb} {}", keys(first, count)),
    };
    failure.because(&format!("nothing was imported: {cause}"))
}

fn keys(first: &[u8], count: usize) -> String {
    let first = readable::text(first);
    match count {
        1 => first,
        _ => format!("{first} or another key of its transaction"),
    }
}

/// Splits items into transactions. An item above the size limit gets its own transaction.
fn batches<T>(items: &[T], ops_max: usize, size: impl Fn(&T) -> usize) -> Vec<&[T]> {
    let (mut batches, mut rest) = (Vec::new(), items);
    while !rest.is_empty() {
        let mut bytes = 0;
        let fitting = rest.iter().take(ops_max).take_while(|item| {
            bytes += size(item);
            bytes <= TXN_BYTES_MAX
        });
        let (batch, later) = rest.split_at(fitting.count().max(1));
        batches.push(batch);
        rest = later;
    }
    batches
}
