//! Puts the switches into the source, compiles it, and finds the mutants that do not compile.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::error::{MutantError, Result};
use crate::patches::switches;
use crate::tree::{self, Files};
use crate::workshop::Workshop;

/// A long search pays for optimisation. Without LTO, the compiler inlines only within a codegen unit.
const WORKSPACE: &str = r#"
[patch.crates-io.openraft]
path = "openraft"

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

/// Selects the simulator. Only a selected test makes Cargo enable the features of `cargo test --workspace`, so that it
/// can reuse those libraries.
pub(crate) const SIMULATOR: [&str; 4] = ["--bin", "scenarios", "--test", "mutant-switch--lib"];

/// How far from its cause the compiler may report an error, in bytes.
const DISTANCE_MAX: usize = 1_500;

/// A change of the source that has no effect unless the switch `id` is on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Edit {
    pub(crate) id: u32,
    pub(crate) file: String,
    /// The bytes that `text` replaces. A patch only inserts.
    pub(crate) bytes: Range<usize>,
    pub(crate) text: String,
}

/// Applies edits that do not overlap, each between two comments with its id. Equal edits are applied once.
pub(crate) fn apply(source: &str, mut edits: Vec<&Edit>) -> String {
    edits.sort_by_key(|edit| (edit.bytes.start, edit.bytes.end, &edit.text));
    edits.dedup_by_key(|edit| (edit.bytes.clone(), edit.text.clone()));
    let (mut result, mut copied) = (String::new(), 0);
    for Edit { id, bytes, text, .. } in edits {
        result += &format!("{} /*<{id:08x}*/{text}/*>{id:08x}*/", &source[copied..bytes.start]);
        copied = bytes.end;
    }
    result + &source[copied..]
}

/// The source of the build.
pub(crate) fn mutate(original: &Files, edits: &[Edit]) -> Files {
    let mut files = original.clone();
    let mut by_file = BTreeMap::<&str, Vec<&Edit>>::new();
    edits.iter().for_each(|edit| by_file.entry(&edit.file).or_default().push(edit));
    for (file, edits) in &by_file {
        let content = files.entry((*file).to_owned()).or_default();
        let source = String::from_utf8_lossy(content).into_owned();
        *content = switches::fill_fields(&source, &apply(&source, edits.clone())).into_bytes();
    }
    for (file, content) in &mut files {
        let Some(package) = file.strip_suffix("Cargo.toml") else { continue };
        let mut added = match package {
            "" => WORKSPACE.to_owned(),
            "openraft/" => "\n[workspace]\n".to_owned(),
            _ => test_targets(original, package, &String::from_utf8_lossy(content)),
        };
        if by_file.keys().any(|file| file.starts_with(&format!("{package}src/"))) {
            let switch = "../".repeat(package.matches('/').count()) + "scenarios/mutation/switch";
            added += &format!("\n[dependencies.mutant-switch]\npath = \"{switch}\"\n");
        }
        content.extend(added.bytes());
    }
    files
}

/// Names each test program of a package `PACKAGE--NAME`, so that `--workspace --test` can select them. `--package`
/// would enable other features, and compile most libraries again.
fn test_targets(files: &Files, folder: &str, manifest: &str) -> String {
    let package = manifest.lines().find_map(|line| line.strip_prefix("name = "));
    let package = package.unwrap_or_default().trim_matches('"');
    let target = |file: &String| {
        let path = file.strip_prefix(folder)?;
        let name = match path.split('/').collect::<Vec<_>>()[..] {
            ["src", "lib.rs"] => "lib",
            ["tests", name, "main.rs"] => name,
            ["tests", name] => name.strip_suffix(".rs")?,
            _ => return None,
        };
        Some(format!("\n[[test]]\nname = \"{package}--{name}\"\npath = \"{path}\"\n"))
    };
    files.keys().filter_map(target).collect()
}

/// What Cargo reported.
pub(crate) struct Compiled {
    /// The messages about programs that are ready.
    pub(crate) programs: Vec<Value>,
    errors: Vec<Value>,
    pub(crate) failure: Option<String>,
}

impl Workshop {
    pub(crate) fn cargo(&self, verb: &str, targets: &[&str]) -> Result<Compiled> {
        let Self { folder, profile, .. } = self;
        let mut command = Command::new("cargo");
        command.args([verb, "--quiet", "--keep-going", "--message-format", "json", "--workspace"]);
        command.args(["--profile", profile]).args(targets).current_dir(folder.join("source"));
        command.env("CARGO_TARGET_DIR", folder.join("target")).env_remove("CARGO_INCREMENTAL");
        let output = tree::output(&mut command)?;
        let lines = output.stdout.split(|byte| *byte == b'\n');
        let (programs, mut errors): (Vec<Value>, _) = lines
            .filter_map(|line| serde_json::from_slice(line).ok())
            .partition(|line: &Value| line["executable"].is_string());
        errors.retain(|line| line["message"]["level"] == "error");
        let rendered = errors.iter().filter_map(|error| error["message"]["rendered"].as_str());
        let failure = rendered.collect::<String>() + &String::from_utf8_lossy(&output.stderr);
        Ok(Compiled { programs, errors, failure: (!output.status.success()).then_some(failure) })
    }
}

impl Compiled {
    /// The mutants that caused errors, each with its first error.
    pub(crate) fn culprits(&self, copy: &Path, files: &Files) -> Result<BTreeMap<u32, String>> {
        let mut culprits = BTreeMap::new();
        for error in self.errors.iter().rev() {
            // An error of the simulator may point into the member, but no mutant changes an interface.
            let manifest = Path::new(error["manifest_path"].as_str().unwrap_or_default());
            let manifest = manifest.strip_prefix(copy).ok().and_then(Path::to_str);
            let manifest = manifest.and_then(|it| std::str::from_utf8(files.get(it)?).ok());
            if !manifest.is_some_and(|it| it.contains("[dependencies.mutant-switch]")) {
                continue;
            }
            let near = spans(&error["message"]).into_iter().filter_map(|span| {
                let file = span["file_name"].as_str()?;
                let source = String::from_utf8_lossy(files.get(file)?);
                let (rank, id) = nearest(&source, span["byte_start"].as_u64()? as usize)?;
                Some((rank, id, file))
            });
            if let Some((_, id, file)) = near.min_by_key(|(rank, ..)| *rank) {
                let text = error["message"]["message"].as_str().unwrap_or_default();
                culprits.insert(id, format!("{file}: {}", text.replace('\n', " ")));
            }
        }
        match &self.failure {
            Some(failure) if culprits.is_empty() => {
                let source = io::Error::other(format!("no mutant explains its errors:\n{failure}"));
                Err(MutantError::Program { program: "cargo build".to_owned(), source })
            }
            _ => Ok(culprits),
        }
    }
}

/// The places that a message of the compiler names, with those of its notes and of macro calls.
fn spans(message: &Value) -> Vec<&Value> {
    let list = |key: &str| message[key].as_array().into_iter().flatten();
    let call = message.get("expansion").and_then(|expansion| expansion.get("span"));
    let parts = list("spans").chain(list("children")).chain(call);
    std::iter::once(message).chain(parts.flat_map(spans)).collect()
}

/// The edit that most likely caused an error at a byte, and a rank that is lower for a more certain cause.
fn nearest(source: &str, at: usize) -> Option<((bool, usize), u32)> {
    let edit = |(start, _): (usize, &str)| {
        let id = source.get(start + 3..start + 11)?;
        let end = start + source[start..].find(&format!("/*>{id}*/"))?;
        let distance = at.abs_diff(at.clamp(start, end));
        // A patched body returns, so it cannot break the code around it.
        let is_unlikely = distance > 0 && source[start..end].contains(switches::RETURN);
        let id = u32::from_str_radix(id, 16).ok().filter(|_| distance <= DISTANCE_MAX)?;
        Some(((is_unlikely, distance), id))
    };
    source.match_indices("/*<").filter_map(edit).min()
}
