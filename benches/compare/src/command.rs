//! The commands that the programs `benches` and `benches-compare` share.

use clap::Subcommand;

use crate::failure::Result;
use crate::flags::{CompareFlags, ReportFlags};
use crate::{cases, report, rounds};

#[derive(Subcommand, Debug)]
pub enum Command {
    /// Measures detcd and etcd alternately, and compares the ratios with their targets.
    Compare(CompareFlags),
    /// Lists the cases of "compare".
    Cases,
    /// Combines the results of several runs of "compare" into one report.
    Report(ReportFlags),
}

impl Command {
    pub fn run(&self, print: &dyn Fn(&str)) -> Result<()> {
        match self {
            Self::Compare(flags) => rounds::run(flags, print)?,
            Self::Cases => print(&cases::list()),
            Self::Report(flags) => print(&report::combine(flags)?),
        }
        Ok(())
    }
}
