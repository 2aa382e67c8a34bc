//! The `compaction` command.

use detcd_api::etcdserverpb::CompactionRequest;

use crate::cli::{Compaction, Global};
use crate::failure::{Failure, Result};
use crate::go_text::invalid_number;
use crate::output::Say;
use crate::session::{Session, sent};

pub(super) async fn run(
    compaction: &Compaction,
    global: &Global,
    say: &mut impl Say,
) -> Result<()> {
    let request = request(compaction)?;
    let revision = request.revision;
    let session = Session::open(global).await?;
    sent!(session, kv.compact(request)).await?;
    // etcdctl prints this line in every format.
    say(format!("compacted revision {revision}\n").as_bytes());
    Ok(())
}

pub fn request(compaction: &Compaction) -> Result<CompactionRequest> {
    let [revision] = compaction.arguments.as_slice() else {
        return Err(Failure::arguments("compaction command needs 1 argument"));
    };
    let revision =
        revision.parse().map_err(|_| Failure::error(invalid_number("ParseInt", revision, 10)))?;
    Ok(CompactionRequest { revision, physical: compaction.physical })
}
