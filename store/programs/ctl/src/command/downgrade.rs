//! The `downgrade` command.

use detcd_api::etcdserverpb::downgrade_request::DowngradeAction;
use detcd_api::etcdserverpb::{DowngradeRequest, DowngradeResponse};

use crate::cli::{Downgrade, Global};
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::json::{header, object};
use crate::print::{Report, Style};
use crate::session::{Session, sent};

pub async fn run(
    downgrade: &Downgrade,
    global: &Global,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let (action, name, version) = match downgrade {
        Downgrade::Validate(to) => (DowngradeAction::Validate, "validate", target(&to.arguments)?),
        Downgrade::Enable(to) => (DowngradeAction::Enable, "enable", target(&to.arguments)?),
        Downgrade::Cancel => (DowngradeAction::Cancel, "cancel", String::new()),
    };
    let session = Session::open(global).await?;
    let request = DowngradeRequest { action: action.into(), version };
    let answer = sent!(session, maintenance.downgrade(request)).await?;
    say(&report(name, &answer).print(style)?);
    Ok(())
}

fn target(arguments: &[String]) -> Result<String> {
    match arguments {
        [] => Err(Failure::arguments("TARGET_VERSION not provided")),
        [version] if version.is_empty() => Err(Failure::arguments("target version not provided")),
        [version] => Ok(version.clone()),
        _ => Err(Failure::arguments("too many arguments")),
    }
}

pub fn report(action: &str, answer: &DowngradeResponse) -> Report {
    let version = &answer.version;
    let json = object().optional("header", header(&answer.header)).optional("version", version);
    Report::of_lines([format!("Downgrade {action} success, cluster version {version}")])
        .json(json)
        .protobuf(answer)
}
