//! The syntax of the command line, which is that of Go's `flag` package: `-x v`, `--x v` and
//! `--x=v`, and `--x` for boolean flags. If a flag is given twice, the last value counts.

use std::ffi::OsString;

use detcd_node::config::{Config, Url, UrlError};

use super::flag::{Effect, Flag};
use super::table::{self, FLAGS};
use super::value::Value as _;
use super::{Source, value};

/// Minimum Jaro-Winkler similarity for a "did you mean" suggestion.
const SIMILARITY_MIN: f64 = 0.8;

#[derive(Debug, Default)]
pub(super) struct Arguments {
    pub(super) source: Source,
    /// The first positional argument. The daemon accepts none.
    pub(super) stray: Option<String>,
    pub(super) wants_help: bool,
}

impl Arguments {
    /// `arguments` begins with the name of the program.
    pub(super) fn parse(arguments: impl IntoIterator<Item = OsString>) -> Self {
        let mut parsed = Self::default();
        let mut texts = Vec::new();
        for argument in arguments.into_iter().skip(1) {
            match argument.into_string() {
                Ok(text) => texts.push(text),
                Err(argument) => {
                    parsed.source.problems.push(format!("{argument:?} is not valid text"));
                }
            }
        }
        let mut arguments = texts.into_iter();
        while let Some(argument) = arguments.next() {
            let Some(flag) = argument.strip_prefix('-').filter(|rest| !rest.is_empty()) else {
                parsed.stray = Some(argument);
                return parsed;
            };
            let flag = flag.strip_prefix('-').unwrap_or(flag);
            if flag.is_empty() {
                // Arguments after `--` are positional.
                parsed.stray = arguments.next();
                return parsed;
            }
            let taken = parsed.take(flag, &mut arguments);
            parsed.source.problems.extend(taken.err());
        }
        parsed
    }

    fn take(
        &mut self,
        argument: &str,
        mut rest: impl Iterator<Item = String>,
    ) -> Result<(), String> {
        let (name, given) = match argument.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (argument, None),
        };
        if matches!(name, "h" | "help") {
            self.wants_help = true;
            return Ok(());
        }
        let origin = format!("--{name}");
        let flag = table::find(name).ok_or_else(|| unknown(name))?;
        if let Some(other) =
            self.source.values.get(flag.name()).filter(|other| other.origin != origin)
        {
            self.source.problems.push(format!(
                "cannot set {} and {origin} at the same time, please use --{} only",
                other.origin,
                flag.name()
            ));
        }
        let value = match given {
            Some(value) => value,
            None if flag.is_switch() => "true".to_owned(),
            None => rest.next().ok_or_else(|| format!("{origin} needs a value"))?,
        };
        let value = checked(flag, name, value).map_err(|problem| format!("{origin}: {problem}"))?;
        self.source.give(flag, &value, origin);
        Ok(())
    }
}

/// Returns the value, with a boolean as `true` or `false`. `name` is the flag's name as it was given.
fn checked(flag: &Flag, name: &str, value: String) -> Result<String, String> {
    if let Effect::Config(field) = flag.effect() {
        (field.set)(&mut Config::default(), &value)?;
    }
    if let Some(problem) = malformed_url(name, &value) {
        return Err(problem.to_string());
    }
    if name == "v2-deprecation" {
        value::v2_stage(&value)?;
    }
    flag.normalized(&value)
}

/// Returns the first URL error in a `--*-urls` flag. Checked during parsing, as in etcd, so that the exit code is
/// `BAD_ARGUMENT`.
fn malformed_url(flag: &str, value: &str) -> Option<UrlError> {
    let urls = Vec::<String>::parse(value).ok().filter(|_| flag.ends_with("-urls"))?;
    urls.iter().find_map(|url| Url::parse(url).err())
}

fn unknown(name: &str) -> String {
    let similar = FLAGS.iter().map(|flag| (strsim::jaro_winkler(name, flag.name()), flag.name()));
    let nearest = similar.max_by(|(a, _), (b, _)| a.total_cmp(b));
    let problem = format!("unknown flag --{name}");
    match nearest.filter(|(similarity, _)| *similarity >= SIMILARITY_MIN) {
        Some((_, nearest)) => format!("{problem}; did you mean --{nearest}?"),
        None => format!("{problem}; --help lists all flags"),
    }
}
