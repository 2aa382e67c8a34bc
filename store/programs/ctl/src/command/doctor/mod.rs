//! The `doctor` command. It collects facts once, and pure functions judge them. It changes nothing in the cluster.
//!
//! A member that does not answer may be dead or merely out of reach from here. So no advice names a step that removes
//! a member or discards data.

mod certificates;
mod clocks;
mod consensus;
mod data;
mod facts;
mod programs;
mod report;
mod resources;
#[cfg(test)]
mod tests;

use self::facts::Facts;
use self::report::{Check, Level};
use super::arguments;
use crate::cli::{Doctor, Global};
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::{Style, readable};
use crate::survey::Survey;

const CHECKS: [fn(&Facts) -> Check; 17] = [
    consensus::members,
    consensus::quorum,
    consensus::leader,
    consensus::lag,
    programs::check,
    consensus::versions,
    data::check,
    resources::alarms,
    resources::quota,
    resources::fsync,
    resources::commit,
    resources::network,
    resources::files,
    resources::repairs,
    resources::clients,
    clocks::check,
    certificates::check,
];

pub(super) async fn run(
    doctor: &Doctor,
    global: &Global,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let is_json = arguments::is_json("doctor", style)?;
    let mut survey = Survey::new(global)?;
    let discovered = survey.discover().await;
    let facts = Facts::collect(&mut survey, global).await?;
    let checks = match discovered {
        Ok(()) => {
            [endpoints(&survey)].into_iter().chain(CHECKS.map(|check| check(&facts))).collect()
        }
        // The cluster is unreachable. Still check the certificates, because an expired one may be the cause.
        Err(reason) => vec![no_cluster(&reason), certificates::check(&facts)],
    };
    let findings: Vec<_> = checks.into_iter().flat_map(|check| check.findings).collect();
    let text = match is_json {
        true => readable::json_line(&serde_json::json!(findings)),
        false => report::text(&findings),
    };
    say(text.as_bytes());
    let least = if doctor.strict { Level::Warn } else { Level::Fail };
    match findings.iter().any(|finding| finding.level >= least) {
        true => Err(Failure { text: None, code: 1 }),
        false => Ok(()),
    }
}

fn endpoints(survey: &Survey) -> Check {
    let mut check = Check::new("endpoints");
    for reason in &survey.unreachable {
        check.warn(reason, "Check the address, the credentials, and that its member runs.");
    }
    for endpoint in &survey.foreign {
        let advice = "Clients that use these endpoints see different data. Check --endpoints, \
                      and which cluster each member is meant to belong to.";
        check.fail(format!("{endpoint} belongs to another cluster"), advice);
    }
    check.or_ok("all answer and belong to one cluster")
}

fn no_cluster(reason: &str) -> Check {
    let mut check = Check::new("endpoints");
    let advice = "Check that a voting member runs at --endpoints. Check --user, --cacert, --cert \
                  and --key. With etcd or a proxy, a login with a password also needs a quorum.";
    check.fail(format!("cannot list the members: {reason}"), advice);
    check
}
