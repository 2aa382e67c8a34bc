//! The `export` command. Its output names no revision or time, so equal data gives equal files.

use super::arguments;
use crate::cli::{Export, Global};
use crate::failure::Result;
use crate::key_file::{Format, INCOMPLETE};
use crate::output::Say;
use crate::print::{Style, readable};
use crate::progress::Progress;
use crate::scan::Scan;
use crate::session::Session;

const BUFFER_BYTES: usize = 64 << 10;

pub(super) async fn run(
    export: &Export,
    global: &Global,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let prefix = arguments::prefix("export", &export.arguments)?;
    let format = match (&export.format, arguments::is_json("export", style)?) {
        (Some(name), _) => Format::named(name)?,
        (None, true) => Format::JsonLines,
        (None, false) => Format::Yaml,
    };
    let mut scan = Scan::begin(&Session::open(global).await?, prefix, export.rev).await?;
    let (mut text, mut skipped) = (String::new(), 0);
    let mut progress = Progress::new("exporting");
    loop {
        let kv = match scan.next().await {
            Ok(Some(kv)) => kv,
            Ok(None) => break,
            Err(failure) => {
                progress.clear();
                say(format!("{INCOMPLETE}\n").as_bytes());
                return Err(failure.because("the export is incomplete"));
            }
        };
        if kv.lease == 0 || export.leased {
            text += &format.entry(&kv.key, &kv.value);
        } else {
            skipped += 1;
        }
        if text.len() >= BUFFER_BYTES {
            progress.clear();
            say(std::mem::take(&mut text).as_bytes());
        }
        progress.at(scan.done, scan.total);
    }
    drop(progress);
    say(text.as_bytes());
    if skipped > 0 {
        let keys = readable::counted(skipped, "key");
        notice!("Warning: skipped {keys} with a lease; --leased includes such keys");
    }
    Ok(())
}
