//! An impostor reports hashes that differ from the true ones in one or two fields. Each of the three hash checks blames
//! it only for a difference that proves damage.

use std::time::Duration;

use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{AlarmRequest, AlarmType};
use detcd_api::peer::{HashReply, HashRequest};
use detcd_node::config::Config;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use prost::Message;
use sim::SimRuntime;

use super::{Experiment, Lab, compact, put, settings, wait};
use crate::run::operator::drills::requests::{accepted, succeed};
use crate::run::operator::mistakes::{Checked, require};
use crate::run::shared::Shared;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "hashes of peers",
    settings: |_| settings(3, |_| {}),
    perform: |lab| perform(lab).boxed(),
};

const INTERVAL: Duration = Duration::from_millis(120);

/// What a claim shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Evidence {
    Equal,
    /// The hash covers other revisions.
    Nothing,
    /// The member has a revision or a compaction that the leader lacks.
    Ahead,
    Differs,
}

type Claim = (&'static str, fn(&mut HashReply), Evidence);

const CLAIMS: [Claim; 7] = [
    ("the true hash", |_| {}, Evidence::Equal),
    ("an earlier revision", |it| it.revision -= 1, Evidence::Equal),
    ("another hash", |it| it.hash ^= 1, Evidence::Differs),
    ("a shorter span", |it| (it.hashed_revision, it.hash) = (1, 0), Evidence::Nothing),
    (
        "an earlier compaction",
        |it| (it.compact_revision, it.hash) = (it.compact_revision - 1, 0),
        Evidence::Nothing,
    ),
    ("a later revision", |it| (it.revision, it.hashed_revision) = (999, 999), Evidence::Ahead),
    ("a later compaction", |it| it.compact_revision += 1, Evidence::Ahead),
];

/// Member 3, which is an impostor.
struct Suspect {
    lab: Lab,
    reply: Shared<HashReply>,
    /// The revisions whose hashes members have requested.
    asked: Shared<Vec<i64>>,
}

async fn perform(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    compact(&client, put(&client, "a", 0).await?).await?;
    put(&client, "a", 1).await?;
    let suspect = Suspect { lab, reply: Shared::default(), asked: Shared::default() };
    let (reply, asked) = (suspect.reply.clone(), suspect.asked.clone());
    suspect.lab.impersonate(3, move |method, request| {
        match request.transcode_to::<HashRequest>() {
            Ok(request) if method.name() == "Hash" => {
                asked.lock().push(request.revision);
                vec![reply.lock().encode_to_vec()]
            }
            _ => Vec::new(),
        }
    });
    suspect.checks_at_start().await?;
    suspect.periodic_checks().await?;
    suspect.checks_of_compactions().await
}

impl Suspect {
    async fn true_hash(&self, revision: i64) -> Checked<HashReply> {
        let caller = self.lab.caller(1, self.lab.id(3)).await?;
        let (cluster_id, recipient) = (caller.cluster_id, caller.recipient);
        let request = HashRequest { cluster_id, recipient, revision };
        accepted("a hash", caller.call("Hash", request.encode_to_vec()).await)
    }

    fn claim(&self, mut reply: HashReply, edit: fn(&mut HashReply)) {
        edit(&mut reply);
        *self.reply.lock() = reply;
    }

    async fn restart_both(&self, edit: fn(&mut Config)) -> Checked {
        for member in [1, 2] {
            self.lab.members.cluster.kill(member);
            self.lab.members.cluster.restart_founder_with(member, edit);
        }
        self.lab.settle_among(&[1, 2]).await
    }

    /// Waits for two checks, and returns the revisions that they have asked for.
    async fn two_checks(&self) -> Vec<i64> {
        self.asked.lock().clear();
        SimRuntime::sleep(INTERVAL * 5 / 2).await;
        self.asked.lock().clone()
    }

    /// Also lets the impostor tell the truth again, and clears the alarm.
    async fn expect_blame(&self, case: &str, truth: HashReply, is_due: bool) -> Checked {
        let (mut client, member_id) = (self.lab.connect(1).await?.maintenance(), self.lab.id(3));
        *self.reply.lock() = truth;
        wait(50).await;
        let alarms = succeed("the alarms", client.alarm(AlarmRequest::default())).await?.alarms;
        let blamed: Vec<u64> = alarms.iter().map(|it| it.member_id).collect();
        require(blamed == Vec::from_iter(is_due.then_some(member_id)), || {
            format!("{case} raises the alarms {alarms:x?}")
        })?;
        let (action, alarm) = (AlarmAction::Deactivate.into(), AlarmType::Corrupt.into());
        succeed("disarming", client.alarm(AlarmRequest { action, member_id, alarm }))
            .await
            .map(drop)
    }

    /// A starting member may lag, so only another hash of the same revisions stops it.
    async fn checks_at_start(&self) -> Checked {
        let (lab, truth) = (&self.lab, self.true_hash(0).await?);
        lab.await_service(2).await?;
        // Member 1 makes the claim of equal data.
        for (case, edit, evidence) in CLAIMS.into_iter().filter(|it| it.2 != Evidence::Equal) {
            self.claim(truth, edit);
            lab.shut_down(2).await?;
            lab.members.cluster.restart_founder_with(2, |it| it.initial_corrupt_check = true);
            if evidence == Evidence::Differs {
                lab.await_refusal(2, case, &format!("differs from that of {:x};", lab.id(3)))
                    .await?;
            } else {
                lab.await_service(2).await?;
            }
        }
        Ok(())
    }

    /// Only the leader checks.
    async fn periodic_checks(&self) -> Checked {
        let truth = self.true_hash(0).await?;
        *self.reply.lock() = truth;
        self.restart_both(|it| it.corrupt_check_time = INTERVAL).await?;
        for (case, edit, evidence) in CLAIMS {
            self.claim(truth, edit);
            let asked = self.two_checks().await;
            let is_right = (2..=3).contains(&asked.len()) && asked[0] == truth.revision;
            require(is_right, || format!("two periodic checks ask for {asked:?}"))?;
            let is_due = matches!(evidence, Evidence::Ahead | Evidence::Differs);
            self.expect_blame(&format!("{case} in a periodic check"), truth, is_due).await?;
        }
        Ok(())
    }

    /// The leader repeats the check of a compaction until all members agree on it.
    async fn checks_of_compactions(&self) -> Checked {
        *self.reply.lock() = HashReply::default();
        self.restart_both(|it| {
            (it.compact_hash_check, it.compact_hash_check_time) = (true, INTERVAL)
        })
        .await?;
        let client = self.lab.connect(1).await?;
        let compact_anew = async || {
            let revision = put(&client, "a", 0).await?;
            compact(&client, revision).await.map(|()| revision)
        };
        // A check that shows nothing goes on to the compaction before.
        let (older, newer) = (compact_anew().await?, compact_anew().await?);
        let asked = self.two_checks().await;
        require(asked.windows(2).any(|pair| pair == [newer, older]), || {
            format!("the checks of the compactions {older} and {newer} ask for {asked:?}")
        })?;
        for (case, edit, evidence) in CLAIMS {
            let truth = self.true_hash(compact_anew().await?).await?;
            self.claim(truth, edit);
            self.two_checks().await;
            let asked = self.two_checks().await;
            let is_right = asked.len() <= 3 && asked.is_empty() == (evidence == Evidence::Equal);
            require(is_right, || format!("after {case}, the checks ask for {asked:?}"))?;
            let is_due = evidence == Evidence::Differs;
            self.expect_blame(&format!("{case} of a compaction"), truth, is_due).await?;
            self.two_checks().await;
        }
        Ok(())
    }
}
