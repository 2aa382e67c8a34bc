//! Runs the commands of a case file, one after the other, and compares the output line by line.
//!
//! A case starts with `$ ` and a command. Lines that start with `< ` are its stdin, and unmarked lines are its expected
//! stdout. `! ` marks the last `Error:` line of stderr, and `[exit N]` a nonzero exit code. `[stopped]` kills a
//! long-running command once it has printed the expected lines. `{any}` matches any text. Any other `{name}` captures a
//! hexadecimal id on first use, and stands for that id afterwards. `[any order]` accepts the lines in any order.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

/// The endpoint in the case files.
const ENDPOINT: &str = "127.0.0.1:2379";

/// The binaries to run for `etcdctl` and `etcdutl` in a case file, and where to run them.
pub(crate) struct Tools {
    pub(crate) etcdctl: PathBuf,
    pub(crate) etcdutl: PathBuf,
    /// The endpoint of the member that the commands use.
    pub(crate) endpoint: String,
    /// The working directory of the commands.
    pub(crate) folder: PathBuf,
}

struct Case<'a> {
    command: &'a str,
    stdin: String,
    expected: Vec<&'a str>,
    is_stopped: bool,
    is_ordered: bool,
}

fn cases(text: &str) -> Vec<Case<'_>> {
    let blocks = text.split("\n$ ").skip(1);
    blocks
        .map(|block| {
            let (command, rest) = block.split_once('\n').unwrap_or((block, ""));
            let lines = || rest.trim_end_matches('\n').lines();
            let input = lines().filter_map(|line| line.strip_prefix("< "));
            let output = lines().filter(|line| !line.starts_with("< ") && !line.starts_with("# "));
            let mut expected: Vec<&str> = output.collect();
            let is_stopped = expected.pop_if(|line| *line == "[stopped]").is_some();
            let is_ordered = expected.pop_if(|line| *line == "[any order]").is_none();
            let stdin = input.map(|line| format!("{line}\n")).collect();
            Case { command, stdin, expected, is_stopped, is_ordered }
        })
        .collect()
}

/// Describes each command whose output differs from the file.
pub(crate) fn differences(text: &str, tools: &Tools) -> Vec<String> {
    let mut ids = BTreeMap::new();
    let mut all = Vec::new();
    for case in cases(text) {
        let command = with_ids(case.command, &ids);
        let printed = tools.run(&command, &case);
        let is_equal = printed.len() == case.expected.len()
            && case.expected.iter().zip(&printed).all(|(line, found)| match case.is_ordered {
                true => fits(line, found, &mut ids),
                false => printed.iter().any(|found| fits(line, found, &mut ids)),
            });
        if !is_equal {
            let expected = case.expected.join("\n");
            all.push(format!("$ {command}\n{}\n--- expected\n{expected}\n", printed.join("\n")));
        }
    }
    all
}

impl Tools {
    fn run(&self, command: &str, case: &Case<'_>) -> Vec<String> {
        let mut words = words(command).into_iter();
        let program = match words.next().as_deref() {
            Some("etcdctl") => &self.etcdctl,
            Some("etcdutl") => &self.etcdutl,
            other => panic!("unknown tool {other:?}"),
        };
        let mut child = Command::new(program);
        child.args(words).current_dir(&self.folder);
        if *program == self.etcdctl && !command.contains("--endpoints") {
            child.env("ETCDCTL_ENDPOINTS", &self.endpoint);
            // The default timeouts are too short for a login on a busy machine.
            child.env("ETCDCTL_DIAL_TIMEOUT", "1m").env("ETCDCTL_COMMAND_TIMEOUT", "1m");
        }
        child.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = child.spawn().unwrap();
        let mut stdin = child.stdin.take().unwrap();
        // Ignore a broken pipe, because a command that does not read stdin may already have exited.
        let _ = stdin.write_all(case.stdin.as_bytes());
        drop(stdin);
        let lines = if case.is_stopped { until_stopped(child, case) } else { until_end(child) };
        lines.into_iter().map(|line| line.replace(&self.endpoint, ENDPOINT)).collect()
    }
}

/// Reads as many lines as expected, and then kills the command.
fn until_stopped(mut child: Child, case: &Case<'_>) -> Vec<String> {
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let lines = lines.take(case.expected.len()).map(Result::unwrap).collect();
    child.kill().unwrap();
    child.wait().unwrap();
    lines
}

fn until_end(child: Child) -> Vec<String> {
    let output = child.wait_with_output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end_matches('\n').to_owned();
    let mut lines: Vec<String> = text(&output.stdout).lines().map(str::to_owned).collect();
    let errors = text(&output.stderr);
    let wrong = errors.lines().rfind(|line| line.starts_with("Error: "));
    lines.extend(wrong.map(|line| format!("! {line}")));
    match output.status.code() {
        Some(0) => {}
        code => lines.push(format!("[exit {}]", code.unwrap_or(-1))),
    }
    lines
}

/// Splits a command at spaces outside single quotes.
fn words(command: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut is_quoted = false;
    for letter in command.chars() {
        match letter {
            '\'' => is_quoted = !is_quoted,
            ' ' if !is_quoted => words.push(String::new()),
            _ => words.last_mut().unwrap().push(letter),
        }
    }
    words
}

fn with_ids(command: &str, ids: &BTreeMap<String, String>) -> String {
    let mut command = command.to_owned();
    for (name, id) in ids {
        command = command.replace(&format!("{{{name}}}"), id);
    }
    command
}

/// Whether `line` matches the pattern `expected`. Stores the value of each new placeholder in
/// `ids`.
fn fits(expected: &str, line: &str, ids: &mut BTreeMap<String, String>) -> bool {
    let placeholder = expected.match_indices('{').find_map(|(begin, _)| {
        let end = begin + expected[begin..].find('}')?;
        let name = &expected[begin + 1..end];
        let is_name = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase());
        is_name.then_some((begin, name, &expected[end + 1..]))
    });
    let Some((begin, name, rest)) = placeholder else { return expected == line };
    let Some(found) = line.strip_prefix(&expected[..begin]) else { return false };
    if name == "any" {
        return (0..=found.len())
            .filter(|end| found.is_char_boundary(*end))
            .any(|end| fits(rest, &found[end..], ids));
    }
    // `member add` pads a short id with spaces.
    let found = found.trim_start();
    let end = found.find(|letter: char| !letter.is_ascii_hexdigit()).unwrap_or(found.len());
    let known = ids.entry(name.to_owned()).or_insert_with(|| found[..end].to_owned());
    *known == found[..end] && fits(rest, &found[end..], ids)
}
