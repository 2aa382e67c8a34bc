//! Classifies panics: a panic of a member is a finding, and a panic of the harness makes the run useless.
//!
//! The location of a panic shows whose code panicked. A panic in a shared library counts as a member's panic if it
//! happens on a member's machine. A panic in the product's code is a finding even on a client's machine.

use sim::Panic;

use crate::panics::{Judged, is_of_harness, is_of_member};
use crate::run::cluster::members::Members;
use crate::run::script_time::moment;

/// Classifies a panic by the location in its message.
pub(crate) fn judge(panic: &Panic, members: &Members) -> Judged {
    let Panic { machine, at, message } = panic;
    let member = on_machine(members, machine);
    let who = member.map_or(machine.clone(), |member| format!("member {member}"));
    Judged {
        is_finding: is_of_member(message) || (member.is_some() && !is_of_harness(message)),
        message: format!("{who} panicked at {}: {message}", moment(&members.world, *at)),
    }
}

/// The member that uses the machine with this name, or the last member that used it.
fn on_machine(members: &Members, name: &str) -> Option<usize> {
    let mut numbers = members.cluster.members().chain((1..=members.cluster.size()).rev());
    numbers.find(|member| members.cluster.host(*member).name() == name)
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};
    use std::time::Duration;

    use openraft_rt::AsyncRuntime;
    use sim::network::NetworkOptions;
    use sim::{SimRuntime, Trace, World};

    use crate::panics::{Judged, MEMBER_PANIC, Slot};
    use crate::run::checks::findings::seconds;
    use crate::run::phases::{Options, Ran, Run};
    use crate::script;

    const SCRIPT: &str = "# A run without faults.\nmembers 3\nclients 2\nduration 10s\n";

    /// Runs `end` on the machine of a member or a client, during the workload. The moment lies in the middle of a
    /// millisecond, because the report and the finding read the clock a few nanoseconds apart.
    fn run(is_member: bool, end: fn()) -> (Slot, Option<Ran>) {
        let slot = Slot::default();
        let inside = slot.clone();
        slot.enter();
        let attempt = catch_unwind(AssertUnwindSafe(|| {
            sim::run(7, move || async move {
                inside.enter();
                let world = World::new(Trace::default(), NetworkOptions::default());
                let options = Options { panics: Some(inside), ..Options::default() };
                let plan = script::parse("quiet", SCRIPT).expect("the script is valid");
                let run = Run::boot(world.clone(), plan, &options);
                let client = || world.host("somebody", "10.1.1.1");
                let host = if is_member { run.cluster().host(2) } else { client() };
                drop(host.spawn(async move {
                    SimRuntime::sleep(Duration::from_micros(1_300_500)).await;
                    end();
                }));
                run.run().await
            })
        }));
        Slot::leave();
        (slot, attempt.ok())
    }

    /// Panics inside a library.
    fn library() {
        drop(bytes::Bytes::new().slice(1..2));
    }

    #[test]
    fn a_member_panic_ends_the_run_and_keeps_the_history() {
        let (_, ran) = run(true, library);
        let ran = ran.expect("the run returns a result");
        let [finding] = &ran.findings[..] else { panic!("{:?}", ran.findings) };
        assert_eq!(finding.checker, MEMBER_PANIC);
        let expected = format!("member 2 panicked at {}: ", seconds(ran.simulated));
        assert!(finding.message.starts_with(&expected), "{finding:?}");
        assert!(finding.message.contains("bytes.rs:"), "the location is missing: {finding:?}");
        assert!(ran.simulated < Duration::from_millis(1_100), "the panic ends the run at once");
        assert!(ran.is_cut_off && ran.counts.acknowledged > 0, "earlier operations are kept");
    }

    #[test]
    fn an_earlier_caught_panic_is_ignored() {
        let (_, ran) = run(true, || {
            drop(catch_unwind(|| panic!("the harness has a bug that does no harm")));
            library();
        });
        let ran = ran.expect("the run returns a result");
        assert!(ran.findings[0].message.contains("bytes.rs:"), "{:?}", ran.findings);
    }

    #[test]
    fn a_panic_of_the_harness_is_no_finding_on_any_machine() {
        for (is_member, end) in [(true, (|| panic!("a bug")) as fn()), (false, library)] {
            let (slot, ran) = run(is_member, end);
            assert!(ran.is_none(), "the run must not return a result");
            let judged = slot.judged().expect("the panic was classified");
            assert!(matches!(judged, Judged { is_finding: false, .. }), "{judged:?}");
        }
    }
}
