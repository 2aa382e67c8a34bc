//! Applies the faults and checks of `client-faults` to the channels of programs.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use client_faults::{Check, Ends, Injector, Monitor, Upstream};
use detcd_client::api::Error;
use detcd_client::api::etcdserverpb::{RangeRequest, WatchCreateRequest, WatchRequest};
use detcd_client::{Channel, Client};
use detcd_node::stop::Stop;
use futures_util::future::{BoxFuture, join_all};
use futures_util::{FutureExt, StreamExt, stream};
use reports::Finding;
use tokio::time::{sleep, timeout};

use crate::failure::FailureKind;
use crate::journal::Journal;
use crate::script::{ClientStep, Script};
use crate::simulation::{Outcome, Settings};

/// The machine that sends the requests of the faults, and follows the keys. No program can have this name.
pub(crate) const MACHINE: &str = "client.faults";
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// A member without a leader keeps a watch open, so a silent watch is replaced after this time.
const SILENCE_MAX: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(crate) struct ClientLayer {
    injector: Injector,
    steps: Vec<ClientStep>,
    settings: Settings,
    journal: Journal,
    clients: Arc<AtomicUsize>,
    /// Signals that the triggers are armed, so programs may start.
    pub(crate) armed: Stop,
    pub(crate) judged: Stop,
}

/// One life of a program, as the checks see it.
#[derive(Clone)]
pub(crate) struct Tap {
    injector: Injector,
    client: usize,
}

/// Tells the checks when a program has returned or was killed.
pub(crate) struct Alive(pub(crate) Tap);

impl Drop for Alive {
    fn drop(&mut self) {
        self.0.injector.monitor(|it| it.exited(self.0.client));
    }
}

impl Tap {
    pub(crate) fn wrap(&self, channel: &Channel) -> Channel {
        let (Self { injector, client }, upstream) = (self.clone(), Upstream::new(channel.clone()));
        channel.with_relay(move |call| injector.relay(Ends { client, member: 0 }, call, &upstream))
    }
}

impl ClientLayer {
    /// Returns `None` if the test uses neither the faults nor the checks.
    pub(crate) fn new(settings: &Settings, script: &Script, journal: &Journal) -> Option<Self> {
        if settings.client_checks.is_empty()
            && script.clients.is_empty()
            && script.promises.is_empty()
        {
            return None;
        }
        let mut ignored = Check::ALL.to_vec();
        ignored.retain(|it| {
            !settings.client_checks.contains(it) && !matches!(it, Check::Always | Check::Eventually)
        });
        Some(Self {
            injector: Injector::new(Monitor::new(&script.promises, &ignored)),
            steps: script.clients.clone(),
            settings: settings.clone(),
            journal: journal.clone(),
            clients: Arc::default(),
            armed: Stop::default(),
            judged: Stop::default(),
        })
    }

    pub(crate) fn tap(&self) -> Tap {
        Tap {
            injector: self.injector.clone(),
            client: self.clients.fetch_add(1, Ordering::Relaxed),
        }
    }

    /// The program of [`MACHINE`].
    pub(crate) async fn run(self, channel: Channel) -> Outcome {
        let client = channel.client();
        let following = async {
            loop {
                let error = self.follow_keys(&client).await.err();
                let status = error.as_ref().and_then(|it| it.downcast_ref::<tonic::Status>());
                if status.and_then(Error::from_status) == Some(Error::UserEmpty) {
                    let message =
                        "client faults and checks do not support authentication; use detcd-faults";
                    self.journal.fail(FailureKind::Invalid, message, None);
                }
                sleep(RETRY_PAUSE).await;
            }
        };
        tokio::select! {
            biased;
            () = self.inject_and_judge(Upstream::new(channel)) => self.judged.stop(),
            () = following => {}
        }
        Ok(())
    }

    async fn inject_and_judge(&self, admin: Upstream) {
        let Self { injector, settings, journal, .. } = self;
        injector.start_clock();
        let others =
            injector.monitor(|it| it.journal.begin_fault("faults of the simulator".into()));
        let steps = join_all(self.steps.iter().map(|step| self.arm(step, &admin)));
        self.armed.stop();
        let outcomes = steps.await;
        injector.sleep_until(settings.duration).await;
        injector.monitor(|it| it.journal.end_fault(others, true));

        let defects = injector.recovery(settings.recovery_limit).await;
        if let Some(finding) =
            injector.monitor(|it| it.violations()).into_iter().chain(defects).next()
        {
            let message = format!("{}: {}", finding.checker, finding.message);
            return journal.report(FailureKind::Client, Finding { message, ..finding });
        }
        let idle = self.steps.iter().zip(outcomes).find_map(|(step, it)| Some((step, it.err()?)));
        if let (Some((step, reason)), Some(_)) = (idle, &settings.script) {
            let message = format!("the step {:?} had no effect: {reason}", step.text);
            journal.entries().doubt = Some(Finding::new("run validity", message));
        }
    }

    fn arm(
        &self,
        step: &ClientStep,
        admin: &Upstream,
    ) -> BoxFuture<'static, client_faults::Outcome> {
        let (journal, event) = (self.journal.clone(), format!("fault: {}", step.text));
        let begin = self.injector.clone().begin(step.fault.clone(), admin.clone());
        let begin = begin.inspect(move |begun| {
            if begun.is_ok() {
                journal.event(MACHINE, &event);
            }
        });
        self.injector.step(&step.trigger, &step.text, Some(self.settings.duration), begin.boxed())
    }

    /// Reports the changes of all keys to the checks, until the watch ends.
    async fn follow_keys(&self, client: &Client) -> Outcome {
        let start_revision = self.injector.monitor(|it| it.revision()) + 1;
        let create =
            WatchRequest::from(WatchCreateRequest { start_revision, ..WatchCreateRequest::all() });
        let requests = stream::iter([create]).chain(stream::pending());
        let mut responses =
            timeout(SILENCE_MAX, client.watch().watch(requests)).await??.into_inner();
        while let Some(response) = timeout(SILENCE_MAX, responses.message()).await?? {
            if response.canceled {
                let all = timeout(SILENCE_MAX, client.kv().range(RangeRequest::all()))
                    .await??
                    .into_inner();
                let revision = all.header.unwrap_or_default().revision;
                self.injector.monitor(|it| it.replace_keys(revision, all.kvs));
                break;
            }
            let changes: Vec<_> =
                response.events.into_iter().filter_map(|event| event.kv).collect();
            for changes in changes.chunk_by(|one, next| one.mod_revision == next.mod_revision) {
                self.injector.monitor(|it| it.applied(changes[0].mod_revision, changes.to_vec()));
            }
        }
        Ok(())
    }
}
