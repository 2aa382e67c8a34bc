//! Writes pprof's file format (`profile.proto`), with only the fields that detcd needs.
//!
//! The encoder of the `pprof` crate would add a second version of prost and its code generator to the build.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::time::{Duration, UNIX_EPOCH};

use flate2::Compression;
use flate2::write::GzEncoder;
use pprof::Report;
use prost::Message;

/// The start of the string table. Messages refer to each string by its index.
const STRINGS: [&str; 6] = ["", "samples", "count", "cpu", "nanoseconds", "detcd"];
const SAMPLES: ValueType = ValueType { kind: 1, unit: 2 };
const CPU: ValueType = ValueType { kind: 3, unit: 4 };
const PROGRAM: Mapping = Mapping { id: 1, filename: 5, has_functions: true };

pub(super) fn encode(report: &Report) -> io::Result<Vec<u8>> {
    let nanos = |time: Duration| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX);
    let period = 1_000_000_000 / i64::from(report.timing.frequency);
    let mut profile = Profile {
        sample_types: vec![SAMPLES, CPU],
        mappings: vec![PROGRAM],
        strings: STRINGS.map(str::to_owned).to_vec(),
        time_nanos: report.timing.start_time.duration_since(UNIX_EPOCH).map_or(0, nanos),
        duration_nanos: nanos(report.timing.duration),
        period_type: Some(CPU),
        period,
        ..Profile::default()
    };
    let mut known = BTreeMap::new();
    for (stack, &count) in &report.data {
        let locations = stack.frames.iter().flatten().map(|symbol| {
            *known.entry(symbol.raw_name()).or_insert_with(|| profile.add_function(symbol.name()))
        });
        let (location_ids, count) = (locations.collect(), count as i64);
        profile.samples.push(Sample { location_ids, values: vec![count, count * period] });
    }
    let mut file = GzEncoder::new(Vec::new(), Compression::fast());
    file.write_all(&profile.encode_to_vec())?;
    file.finish()
}

impl Profile {
    /// Adds a function with one location, and returns the id of both.
    fn add_function(&mut self, name: String) -> u64 {
        let id = self.functions.len() as u64 + 1;
        self.functions.push(Function { id, name: self.strings.len() as u64 });
        self.strings.push(name);
        self.locations.push(Location {
            id,
            mapping_id: PROGRAM.id,
            lines: vec![Line { function_id: id }],
        });
        id
    }
}

#[derive(Message)]
struct Profile {
    #[prost(message, repeated, tag = "1")]
    sample_types: Vec<ValueType>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample>,
    #[prost(message, repeated, tag = "3")]
    mappings: Vec<Mapping>,
    #[prost(message, repeated, tag = "4")]
    locations: Vec<Location>,
    #[prost(message, repeated, tag = "5")]
    functions: Vec<Function>,
    #[prost(string, repeated, tag = "6")]
    strings: Vec<String>,
    #[prost(int64, tag = "9")]
    time_nanos: i64,
    #[prost(int64, tag = "10")]
    duration_nanos: i64,
    #[prost(message, optional, tag = "11")]
    period_type: Option<ValueType>,
    #[prost(int64, tag = "12")]
    period: i64,
}

#[derive(Message)]
struct ValueType {
    #[prost(uint64, tag = "1")]
    kind: u64,
    #[prost(uint64, tag = "2")]
    unit: u64,
}

#[derive(Message)]
struct Sample {
    #[prost(uint64, repeated, tag = "1")]
    location_ids: Vec<u64>,
    #[prost(int64, repeated, tag = "2")]
    values: Vec<i64>,
}

#[derive(Message)]
struct Mapping {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "5")]
    filename: u64,
    #[prost(bool, tag = "7")]
    has_functions: bool,
}

#[derive(Message)]
struct Location {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "2")]
    mapping_id: u64,
    #[prost(message, repeated, tag = "4")]
    lines: Vec<Line>,
}

#[derive(Message)]
struct Line {
    #[prost(uint64, tag = "1")]
    function_id: u64,
}

#[derive(Message)]
struct Function {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "2")]
    name: u64,
}
