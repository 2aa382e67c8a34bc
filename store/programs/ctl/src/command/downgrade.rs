//! The `downgrade` command.

use detcd_api::etcdserverpb::downgrade_request::DowngradeAction;
use detcd_api::etcdserverpb::{DowngradeRequest, DowngradeResponse};
use serde::Serialize;

use crate::cli::{Downgrade, Global};
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::{Header, Report, Style, header};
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

#[derive(Serialize)]
struct DowngradeJson<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    header: Option<Header>,
    #[serde(skip_serializing_if = "str::is_empty")]
    version: &'a str,
}

pub fn report(action: &str, answer: &DowngradeResponse) -> Report {
    let version = &answer.version;
    let json = DowngradeJson { header: header(&answer.header), version };
    Report::of_lines([format!("Downgrade {action} success, cluster version {version}")])
        .json(&json)
        .protobuf(answer)
}
