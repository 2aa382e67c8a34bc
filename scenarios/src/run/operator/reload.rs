//! Executes the step `reload`, and checks that members accept valid settings and refuse invalid ones.

use detcd_node::config::{Config, Retention};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use crate::dice::Dice;
use crate::run::steps::Steps;
use crate::step::{OtherKind, Reload, Who};

impl Steps {
    /// Starts the reloads in the background, so that the next fault can interrupt them.
    pub(crate) async fn reload(&self, who: &Who, reload: Reload, dice: &mut Dice) {
        for member in self.selector.resolve(who, dice).await {
            let (members, findings) = (self.members.clone(), self.findings.clone());
            drop(SimRuntime::spawn(async move {
                let outcome = members.cluster.reload(member, |config| edit(config, reload)).await;
                match outcome {
                    None => members.steps.count_skipped(OtherKind::Reload, "the member was down"),
                    Some(Ok(())) if reload.is_broken => {
                        findings.add("reload", format!("member {member} accepted broken settings"));
                    }
                    Some(Err(problems)) if !reload.is_broken => {
                        let text = format!("member {member} refused valid settings: {problems:?}");
                        findings.add("reload", text);
                    }
                    Some(_) => members.steps.count_executed(OtherKind::Reload),
                }
            }));
        }
    }
}

fn edit(config: &mut Config, reload: Reload) {
    if let Some(quota) = reload.quota {
        config.quota_backend_bytes = i64::try_from(quota).unwrap_or(i64::MAX);
    }
    if let Some(period) = reload.auto_compaction {
        config.auto_compaction = Retention::Period(period);
    }
    if reload.is_broken && config.peer_tls.has_certificate() {
        // A missing key file passes the validation of the settings. The reload fails only when it reads the TLS files.
        config.peer_tls.key_file = "/missing.key".to_owned();
    } else if reload.is_broken {
        config.max_request_bytes = usize::MAX;
    }
}
