//! The raw measurements. A JSON file of results is an array of `Run`s.

use serde::{Deserialize, Serialize};

use crate::cases::{Case, Workload};
use crate::failure::Result;
use crate::flags::{CompareFlags, USUAL_KEYS, USUAL_VALUE_BYTES, Variant};
use crate::metric::{Metric, Sample};
use crate::setup::Setup;

/// One invocation of `benches compare`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Run {
    /// Microseconds since 1970. This identifies a run that appears in several files.
    pub started: u64,
    pub command: String,
    pub setup: Setup,
    pub cases: Vec<Measured>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Measured {
    pub case: String,
    pub size: Size,
    /// detcd's sample of each round. `etcd` has the sample of the same round at the same index.
    pub detcd: Vec<Sample>,
    pub etcd: Vec<Sample>,
    /// Whether detcd ran without etcd.
    #[serde(default)]
    pub alone: bool,
    /// Why the figures of this case are invalid.
    pub rejected: Option<String>,
}

/// The flags that change the workload of a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Size {
    Small {
        percent: u64,
        value_bytes: u32,
        rate: Option<u32>,
    },
    Large {
        value_bytes: u32,
        keys: u64,
        #[serde(default)]
        variant: Variant,
    },
}

impl Size {
    pub(crate) const USUAL_SMALL: Self =
        Self::Small { percent: 100, value_bytes: USUAL_VALUE_BYTES, rate: None };
    pub(crate) const USUAL_LARGE: Self =
        Self::Large { keys: USUAL_KEYS, value_bytes: USUAL_VALUE_BYTES, variant: Variant::USUAL };
}

impl Measured {
    pub(crate) fn new(case: &Case, flags: &CompareFlags) -> Self {
        let CompareFlags { percent, value_bytes, rate, keys, variant, .. } = *flags;
        let size = match case.workload {
            Workload::Small(_) => Size::Small { percent, value_bytes, rate },
            Workload::Large(_) => Size::Large { keys, value_bytes, variant },
        };
        Self {
            case: case.name.into(),
            size,
            detcd: Vec::new(),
            etcd: Vec::new(),
            alone: flags.etcd.is_none(),
            rejected: None,
        }
    }

    pub(crate) fn add(&mut self, server: &str, sample: Result<Sample>) {
        match sample {
            Ok(sample) if server == "detcd" => self.detcd.push(sample),
            Ok(sample) => self.etcd.push(sample),
            Err(error) => self.rejected = Some(format!("{server}: {error}")),
        }
    }

    /// Whether a concurrent put to detcd failed in any completed round.
    pub(crate) fn has_failed_puts(&self) -> bool {
        self.detcd[..self.rounds()]
            .iter()
            .filter_map(|sample| sample.get(&Metric::FailedPuts))
            .any(|failed| *failed > 0.0)
    }

    /// The samples of detcd and of etcd in the completed rounds.
    pub(crate) fn completed(&self) -> [&[Sample]; 2] {
        let rounds = self.rounds();
        [&self.detcd[..rounds], &self.etcd[..if self.alone { 0 } else { rounds }]]
    }

    /// The number of rounds that all measured servers have completed.
    pub(crate) fn rounds(&self) -> usize {
        if self.alone { self.detcd.len() } else { self.detcd.len().min(self.etcd.len()) }
    }
}
