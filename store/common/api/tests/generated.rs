//! The generated code in the repository matches the `.proto` files.

#![expect(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "this test generates source files"
)]

mod descriptors;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

use prost::Message;

const PROTOS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/proto");
const COMMITTED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/generated");

#[test]
fn generated_code_matches_the_proto_files() {
    let fresh = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("generated");
    if fresh.exists() {
        fs::remove_dir_all(&fresh).unwrap();
    }
    fs::create_dir_all(&fresh).unwrap();
    generate(&fresh);
    let fresh = files(&fresh);
    if env::var("DETCD_REGENERATE").is_ok() {
        replace(Path::new(COMMITTED), &fresh);
    }
    let committed = files(Path::new(COMMITTED));
    assert_eq!(
        committed.keys().collect::<Vec<_>>(),
        fresh.keys().collect::<Vec<_>>(),
        "packages differ: run DETCD_REGENERATE=1 cargo test -p detcd-api --test generated"
    );
    for (name, content) in &fresh {
        assert!(
            committed[name] == *content,
            "{name} is stale: run DETCD_REGENERATE=1 cargo test -p detcd-api --test generated"
        );
    }
}

fn generate(directory: &Path) {
    let mut descriptors = descriptors::compile(PROTOS);
    for file in &mut descriptors.file {
        file.source_code_info = None;
    }
    fs::write(directory.join("descriptors.bin"), descriptors.encode_to_vec()).unwrap();
    tonic_prost_build::configure()
        .build_transport(false)
        .codec_path("crate::codec::Codec")
        .bytes(".")
        .emit_rerun_if_changed(false)
        .out_dir(directory)
        .compile_fds(descriptors::compile(PROTOS))
        .unwrap();
    for (name, code) in files(directory).into_iter().filter(|(name, _)| name.ends_with(".rs")) {
        let code = with_optional_servers(str::from_utf8(&code).unwrap());
        fs::write(directory.join(name), code).unwrap();
    }
}

/// Puts each server and its `impl` blocks behind a feature. tonic can only leave them out together with the traits.
fn with_optional_servers(code: &str) -> String {
    let gated = code.lines().map(|line| {
        let is_item = line.starts_with("    pub struct ") || line.starts_with("    impl<");
        let is_server = is_item && line.contains("Server<T>");
        let gate = if is_server { "    #[cfg(feature = \"servers\")]\n" } else { "" };
        format!("{gate}{line}\n")
    });
    gated.collect()
}

fn files(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let Ok(entries) = fs::read_dir(directory) else { return BTreeMap::new() };
    let named = entries.map(|entry| {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        (name, fs::read(entry.path()).unwrap())
    });
    named.collect()
}

fn replace(directory: &Path, with: &BTreeMap<String, Vec<u8>>) {
    fs::create_dir_all(directory).unwrap();
    for name in files(directory).keys() {
        fs::remove_file(directory.join(name)).unwrap();
    }
    for (name, content) in with {
        fs::write(directory.join(name), content).unwrap();
    }
}
