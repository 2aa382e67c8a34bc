//! The modules of `store/node` use each other only in the order that ARCHITECTURE.md lists.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The identifier at the start of `text`.
fn identifier(text: &str) -> &str {
    text.trim_start().split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap()
}

/// The top-level modules in ARCHITECTURE.md, highest first.
fn layers() -> Vec<String> {
    let page = fs::read_to_string(repository().join("ARCHITECTURE.md")).unwrap();
    let (_, section) = page.split_once("## Parts of a member").unwrap();
    let block = section.split("```").nth(1).unwrap();
    block.lines().skip(1).map(|line| identifier(line).to_owned()).collect()
}

/// The path below `src` and the content of every source file except `lib.rs`.
fn sources() -> Vec<(String, String)> {
    let root = repository().join("store/node/src");
    let (mut pending, mut sources) = (vec![root.clone()], Vec::new());
    while let Some(path) = pending.pop() {
        let name = path.strip_prefix(&root).unwrap().to_str().unwrap();
        if path.is_dir() {
            pending.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if name != "lib.rs" && path.extension().is_some_and(|extension| extension == "rs") {
            sources.push((name.to_owned(), fs::read_to_string(&path).unwrap()));
        }
    }
    sources
}

/// The first segment of the path at the start of `text`, or of each path in a group such as `{a, b::{c, d}}`.
fn first_segments(text: &str) -> Vec<&str> {
    if !text.starts_with('{') {
        return vec![identifier(text)];
    }
    let (mut segments, mut depth) = (Vec::new(), 0);
    for (at, delimiter) in text.match_indices(['{', ',', '}']) {
        depth += i32::from(delimiter == "{") - i32::from(delimiter == "}");
        match depth {
            0 => break,
            1 if delimiter != "}" => segments.push(identifier(&text[at + 1..])),
            _ => {}
        }
    }
    segments
}

/// The top-level modules that a file refers to through `crate::` or `super::`. Comment lines are ignored.
fn used_modules(file: &str, source: &str) -> BTreeSet<String> {
    let lines = source.lines().filter(|line| !line.trim_start().starts_with("//"));
    let code = lines.collect::<Vec<_>>().join("\n");
    let (code, tests) = code.split_once("mod tests {").unwrap_or((&code, ""));
    let depth = file.trim_end_matches("/mod.rs").split('/').count();
    let code = code.replace(&"super::".repeat(depth), "crate::")
        + &tests.replace(&"super::".repeat(depth + 1), "crate::");
    code.split("crate::").skip(1).flat_map(first_segments).map(str::to_owned).collect()
}

#[test]
fn the_architecture_lists_every_module_once() {
    let sources = sources();
    let modules: BTreeSet<&str> = sources.iter().map(|(file, _)| identifier(file)).collect();
    let mut listed = layers();
    listed.sort();
    assert_eq!(listed, Vec::from_iter(modules));
}

#[test]
fn no_module_uses_a_higher_layer() {
    let layers = layers();
    let mut violations = Vec::new();
    for (file, source) in sources() {
        let used = used_modules(&file, &source);
        let higher = layers.iter().take_while(|layer| *layer != identifier(&file));
        for layer in higher.filter(|layer| used.contains(*layer)) {
            violations.push(format!("{file} uses {layer}"));
        }
    }
    assert!(violations.is_empty(), "against the order in ARCHITECTURE.md: {violations:#?}");
}

#[test]
fn grouped_relative_and_inline_paths_are_found() {
    let source = "use crate::{a::{x, y}, b};\nuse super::super::c;\nuse super::z;\n// crate::z\ncrate::d::f();";
    assert_eq!(Vec::from_iter(used_modules("wal/log.rs", source)), ["a", "b", "c", "d"]);
}
