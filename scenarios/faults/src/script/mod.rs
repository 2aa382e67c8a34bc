//! Reads scripts.

mod random;
mod step;

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use client_faults::Promise;
use scenario_language::{Cursor, ParseError, ParseErrors, Parsed, Span};

pub(crate) use self::random::{Kind, draw, draw_aimed};
pub(crate) use self::step::{ClusterFault, Fault, Step};
use crate::Result;

const FILE_BYTES_MAX: u64 = 1 << 20;
const LINE_BYTES_MAX: usize = 4_096;
const LINES_MAX: usize = 1_000;
const FIRST_WORDS: [&str; 7] = ["at", "on", "after", "always", "eventually", "members", "duration"];

/// The steps stay text, because they depend on the seed and on flags.
#[derive(Debug, Default)]
pub(crate) struct Script {
    pub(crate) members: Option<usize>,
    pub(crate) duration: Option<Duration>,
    pub(crate) promises: Vec<Promise>,
    steps: Vec<(usize, String)>,
    errors: Vec<ParseError>,
}

impl Script {
    /// [`Self::steps`] reports the errors of all lines.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let mut bytes = Vec::new();
        File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err("a script has at most 1 MiB".into());
        }
        let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
        let text = text.ok_or("the encoding is not UTF-8; save the file as UTF-8")?;
        let mut script = Self::default();
        for (number, line) in (1..).zip(scenario_language::lines(&text)) {
            if let Err(error) = script.add(number, line) {
                script.errors.push(error);
            }
        }
        if script.steps.len() + script.promises.len() > LINES_MAX {
            return Err(format!("a script has at most {LINES_MAX} steps and conditions").into());
        }
        Ok(script)
    }

    fn add(&mut self, number: usize, text: &str) -> Parsed<()> {
        let line = &mut cursor(number, text)?;
        if let Some(promise) = Promise::parse(line)? {
            self.promises.push(promise);
        } else if line.peek().is_some() {
            let word = line.one_of("a step", &FIRST_WORDS, |word| word)?;
            let is_repeated = match word {
                "members" => self.members.replace(members(line)?).is_some(),
                "duration" => self.duration.replace(duration(line)?).is_some(),
                _ => {
                    self.steps.push((number, text.to_owned()));
                    return Ok(());
                }
            };
            if is_repeated {
                return line.error(format!("`{word}` is set twice"));
            }
        }
        line.end()
    }

    pub(crate) fn steps(
        &self,
        members: usize,
        duration: Option<Duration>,
        seed: u64,
    ) -> Result<Vec<Step>> {
        let (mut steps, mut errors) = (Vec::new(), self.errors.clone());
        for (number, text) in &self.steps {
            let in_time = check_time(Cursor::new(*number, text), duration);
            match in_time.and_then(|()| Step::parse(*number, text, members, seed)) {
                Ok(step) => steps.push(step),
                Err(error) => errors.push(error),
            }
        }
        errors.sort_by_key(|error| error.line);
        if errors.is_empty() { Ok(steps) } else { Err(ParseErrors(errors).into()) }
    }
}

fn check_time(mut line: Cursor<'_>, duration: Option<Duration>) -> Parsed<()> {
    match duration {
        Some(duration) if line.take("at") && *line.moment()?.end() > duration => line.error(
            format!("this step is later than the duration of {}; raise `duration`", Span(duration)),
        ),
        _ => Ok(()),
    }
}

pub(crate) fn members(line: &mut Cursor<'_>) -> Parsed<usize> {
    match line.number()? {
        count @ (1 | 3 | 5) => Ok(count as usize),
        count => line.error(format!("a cluster has 1, 3 or 5 members, not {count}")),
    }
}

pub(crate) fn duration(line: &mut Cursor<'_>) -> Parsed<Duration> {
    line.span(Duration::from_millis(100))
}

/// Parses all of `text`, which is a flag or a field of a request.
pub(crate) fn parse<T>(text: &str, parse: fn(&mut Cursor<'_>) -> Parsed<T>) -> Result<T, String> {
    let whole = |mut line| parse(&mut line).and_then(|value| line.end().map(|()| value));
    cursor(1, text).and_then(whole).map_err(|error| error.reason)
}

fn cursor(number: usize, text: &str) -> Parsed<Cursor<'_>> {
    let line = Cursor::new(number, text);
    if text.len() > LINE_BYTES_MAX {
        return line.error(format!("a line has at most {LINE_BYTES_MAX} bytes"));
    }
    match text.chars().find(|it| it.is_control() && *it != '\t') {
        Some(control) => line.error(format!("remove the control character {control:?}")),
        None => Ok(line),
    }
}
