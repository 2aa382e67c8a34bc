//! The command `serve`. Its output is a shell script: the variables of the cluster, and then comments.

use std::collections::BTreeSet;
use std::time::Duration;
use std::{io, thread};

use detcd_node::stop::Stop;
use futures_util::future::{join, join_all};
use reports::{Verdict, micros, seconds};
use tokio::time::timeout;

use crate::cli::{Serve, Setup, quoted};
use crate::script::{Fault, Step};
use crate::testbed::{Targets, Testbed};
use crate::{Invalid, Result};

const REPORT_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn serve(options: Serve, interrupt: Stop) -> Result<Verdict> {
    let Serve { common, seed, port, control_port, until_eof } = options;
    if until_eof {
        let interrupt = interrupt.clone();
        // A read of tokio's standard input would keep the runtime from ending.
        thread::spawn(move || {
            _ = io::copy(&mut io::stdin(), &mut io::sink());
            interrupt.stop();
        });
    }
    let setup = Setup { port, control_port: control_port.unwrap_or(0), ..common.setup(None)? };
    let steps = setup.script.steps(setup.members, setup.duration, seed)?;
    if steps.iter().any(|step| matches!(step.fault, Fault::PauseProgram(_))) {
        return Err(Invalid("`pause program` needs `detcd-faults run`".to_owned()).into());
    }
    let testbed = Testbed::start(&setup, seed).await?;
    let targets = &testbed.targets;
    let faults = join_all(steps.iter().map(|step| announce(targets, step, setup.duration)));
    for (name, value) in &testbed.variables {
        say!("export {name}={}", quoted(value));
    }
    say!("# Ready. Times count from the first call. Press Ctrl-C to stop.");
    tokio::select! {
        reported = report_findings(targets, &interrupt) => reported?,
        (_, ()) = join(faults, interrupt.stopped()) => {}
    }
    targets.cluster.stop().await;
    Ok(Verdict::Pass)
}

fn announce(targets: &Targets, step: &Step, limit: Option<Duration>) -> impl Future<Output = ()> {
    let running = targets.run(step, limit);
    async move {
        match running.await {
            Ok(()) => log(targets, &format!("done: {}", step.text)),
            Err(reason) => log(targets, &format!("no effect: {} ({reason})", step.text)),
        }
    }
}

async fn report_findings(targets: &Targets, interrupt: &Stop) -> Result {
    let mut known = BTreeSet::new();
    while timeout(REPORT_INTERVAL, interrupt.stopped()).await.is_err() {
        if let Some(failure) = targets.cluster.failure() {
            return Err(failure.clone().into());
        }
        let findings = targets.injector.monitor(|it| [it.violations(), it.defects()].concat());
        for finding in findings.iter().filter(|it| !known.contains(&it.checker)) {
            log(targets, &format!("{}: {}", finding.checker, finding.message));
        }
        let current = findings.into_iter().map(|finding| finding.checker).collect();
        known.difference(&current).for_each(|check| log(targets, &format!("{check}: resolved")));
        known = current;
    }
    Ok(())
}

fn log(targets: &Targets, text: &str) {
    let now = targets.injector.monitor(|it| it.journal.now());
    say!("# {} s  {text}", seconds(micros(now)));
}
