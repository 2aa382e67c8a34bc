//! Builds the simulator from a copy of the workspace that contains all mutants.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::error::Error;
use crate::mutant::{self, Mutant};
use crate::sample::{Files, PACKAGES};

const SWITCH: &str = "\n[dependencies.mutant-switch]\npath = \"../../scenarios/mutation/switch\"\n";

/// The search takes much longer than the build, so optimisation pays. Without LTO, the compiler inlines only within a
/// codegen unit.
const PROFILE: &str = r#"
[profile.mutation]
inherits = "dev"
opt-level = 2
incremental = false
codegen-units = 1

[profile.mutation.package]
detcd-audit.opt-level = 2
detcd-client.opt-level = 2
detcd-proxy.opt-level = 2
detcd-tls.opt-level = 2
prometheus.opt-level = 2
rustls.opt-level = 2
jepsen-like.codegen-units = 1
sim.codegen-units = 2
scenarios = { opt-level = 2, codegen-units = 4 }
"#;

/// The bytes of each mutant, by file.
type Places = BTreeMap<String, Vec<(u32, Range<usize>)>>;

/// Returns the program, and the mutants in it. Mutants that do not compile are left out.
pub(crate) fn build(
    files: &Files,
    folder: &Path,
    mut mutants: Vec<Mutant>,
) -> Result<(PathBuf, Vec<Mutant>), Error> {
    let (copy, target) = (folder.join("source"), folder.join("target"));
    // A failed attempt makes Cargo compile the package and its dependants again, so its cause is remembered. Only a
    // later success proves that the mutants were the cause.
    let list = folder.join("do-not-compile.txt");
    let mut broken = fs::read_to_string(&list).unwrap_or_default();
    prune(files, &copy)?;
    let drawn = mutants.len();
    loop {
        mutants.retain(|mutant| !broken.contains(&mutant.name()));
        eprintln!("building {} of {drawn} mutants", mutants.len());
        let places = write_copy(files, &copy, &mutants)?;
        let built = Command::new("cargo")
            .args(["build", "--quiet", "--keep-going", "--message-format", "json"])
            .args(["--profile", "mutation", "--package", "scenarios", "--bin", "scenarios"])
            .current_dir(&copy)
            .env("CARGO_TARGET_DIR", &target)
            .output()
            .map_err(Error::at(Path::new("cargo")))?;
        if built.status.success() {
            fs::write(&list, &broken).map_err(Error::at(&list))?;
            return Ok((target.join("mutation/scenarios"), mutants));
        }
        let errors = errors(&built.stdout);
        let culprits: Vec<u32> = errors.iter().filter_map(|error| error.culprit(&places)).collect();
        if culprits.is_empty() {
            let mut output: String =
                errors.into_iter().filter_map(|error| error.rendered).collect();
            output += &String::from_utf8_lossy(&built.stderr);
            return Err(Error::Program { program: "cargo build", output });
        }
        broken.extend(culprits.iter().map(|id| format!("{id:08x}\n")));
    }
}

/// Deletes the files of an earlier copy that the workspace no longer has.
fn prune(files: &Files, copy: &Path) -> Result<(), Error> {
    let list = copy.with_extension("txt");
    let earlier = fs::read_to_string(&list).unwrap_or_default();
    let stale =
        earlier.lines().filter(|file| !files.contains_key(*file)).map(|file| copy.join(file));
    for path in stale.filter(|path| path.exists()) {
        fs::remove_file(&path).map_err(Error::at(&path))?;
    }
    let names: String = files.keys().flat_map(|name| [name, "\n"]).collect();
    fs::write(&list, names).map_err(Error::at(&list))
}

fn write_copy(files: &Files, copy: &Path, mutants: &[Mutant]) -> Result<Places, Error> {
    let mut places = Places::new();
    for (file, mut content) in files.clone() {
        let to = copy.join(&file);
        let own: Vec<&Mutant> = mutants.iter().filter(|mutant| mutant.file == file).collect();
        if !own.is_empty() {
            let (text, bytes) = mutant::apply(&String::from_utf8_lossy(&content), &own);
            content = text.into_bytes();
            places.insert(file, bytes);
        } else if file == "Cargo.toml" {
            content.extend(PROFILE.bytes());
        } else if PACKAGES.iter().any(|package| file == format!("store/{package}/Cargo.toml")) {
            content.extend(SWITCH.bytes());
        }
        // Cargo compiles a file again whenever it was written.
        if fs::read(&to).ok().as_ref() != Some(&content) {
            let written = to.parent().map_or(Ok(()), fs::create_dir_all);
            written.and_then(|()| fs::write(&to, content)).map_err(Error::at(&to))?;
        }
    }
    Ok(places)
}

/// A message of the compiler.
#[derive(Debug, Deserialize)]
struct Diagnostic {
    level: String,
    rendered: Option<String>,
    spans: Vec<Span>,
}

#[derive(Debug, Deserialize)]
struct Span {
    file_name: String,
    byte_start: usize,
}

fn errors(output: &[u8]) -> Vec<Diagnostic> {
    #[derive(Deserialize)]
    struct Line {
        message: Diagnostic,
    }
    let lines = output.split(|byte| *byte == b'\n');
    let lines = lines.filter_map(|line| serde_json::from_slice::<Line>(line).ok());
    lines.map(|line| line.message).filter(|message| message.level == "error").collect()
}

impl Diagnostic {
    /// How far from its cause the compiler may report an error, in bytes.
    const DISTANCE_MAX: usize = 1_500;

    /// The mutant that is nearest to the error.
    fn culprit(&self, places: &Places) -> Option<u32> {
        let distances = self.spans.iter().flat_map(|Span { file_name, byte_start: at }| {
            let mutants = places.get(file_name).into_iter().flatten();
            mutants.map(|(id, bytes)| (at.abs_diff((*at).clamp(bytes.start, bytes.end)), *id))
        });
        distances.min().filter(|(distance, _)| *distance <= Self::DISTANCE_MAX).map(|(_, id)| id)
    }
}
