//! `watch --interactive`: each line on stdin begins another watch, or asks for the progress of all watches.

use std::ffi::OsString;
use std::io::{self, BufRead as _};
use std::pin::pin;

use detcd_api::etcdserverpb::WatchResponse;
use detcd_runtime::Runtime as _;
use detcd_runtime::tokio::TokioRuntime;
use futures_util::StreamExt as _;
use futures_util::stream::{self, BoxStream, SelectAll};

use super::watch;
use crate::cli::{Cli, Command, Global, Watch};
use crate::failure::{Failure, Result};
use crate::go_text::words;
use crate::output::Say;
use crate::print::Style;
use crate::resumable_watch::{Requests, ResumableWatch};
use crate::session::Session;

/// The responses of a watch, each paired with the command to run for its events.
type Responses = BoxStream<'static, (Vec<OsString>, Result<WatchResponse>)>;

/// Executes commands from stdin and prints events, until EOF.
pub(super) async fn run(global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let mut session = Session::open(global).await?;
    let (mut watches, mut streams) = (SelectAll::<Responses>::new(), Vec::<Requests>::new());
    loop {
        let mut reading = pin!(TokioRuntime::blocking(read_line));
        let line = loop {
            tokio::select! {
                biased;
                line = &mut reading => break line?,
                Some((command, response)) = watches.next() => match response {
                    Ok(response) => watch::show(response, &command, style, say).await?,
                    Err(failure) => drop(failure.tell()),
                }
            }
        };
        let text = String::from_utf8_lossy(&line);
        match parse(&line, global)? {
            Line::Watch(watch) => match watch::request(&watch, global) {
                Ok(create) => {
                    if let Err(failure) = session.revive().await {
                        failure.tell();
                        continue;
                    }
                    let watching = ResumableWatch::new(session.clone(), create);
                    streams.push(watching.requests());
                    watches.push(responses(watching, watch.command));
                }
                Err(failure) => notice!("Invalid command {text} ({})", failure.into_text()),
            },
            Line::Progress => streams.iter().for_each(Requests::ask_progress),
            Line::Invalid(reason) => notice!("Invalid command {text} ({reason})"),
        }
    }
}

/// Converts a watch to a stream of responses, which ends after an error or a cancellation.
fn responses(watching: ResumableWatch, command: Vec<OsString>) -> Responses {
    let begun = stream::unfold(Some(watching), move |watching| {
        let command = command.clone();
        async move {
            let mut watching = watching?;
            let response = watching.next().await;
            let is_over = response.as_ref().map_or(true, |response| response.canceled);
            Some(((command, response), (!is_over).then_some(watching)))
        }
    });
    begun.boxed()
}

fn read_line() -> Result<Vec<u8>> {
    let failed =
        |reason: &str| Failure::input(format!("error reading watch request line: {reason}"));
    let mut line = Vec::new();
    io::stdin().lock().read_until(b'\n', &mut line).map_err(|error| failed(&error.to_string()))?;
    line.strip_suffix(b"\n").map(<[u8]>::to_vec).ok_or_else(|| failed("EOF"))
}

#[derive(Debug, PartialEq)]
enum Line {
    Watch(Watch),
    Progress,
    Invalid(&'static str),
}

/// Parses one line of input. An invalid flag for `watch` is a fatal error, as in etcdctl.
fn parse(line: &[u8], global: &Global) -> Result<Line> {
    let Some(words) = words(line) else {
        return Ok(Line::Invalid("a quote is not closed"));
    };
    match words.first().and_then(|word| word.to_str()) {
        None => Ok(Line::Invalid("watch and progress supported")),
        Some("progress") => Ok(Line::Progress),
        Some("watch") if words.len() < 2 && global.watch_key.is_empty() => {
            Ok(Line::Invalid("command type or key is not provided"))
        }
        Some("watch") => match Cli::from_arguments(words)?.command {
            Command::Watch(watch) => Ok(Line::Watch(watch)),
            _ => Ok(Line::Invalid("only support watch")),
        },
        Some(_) => Ok(Line::Invalid("only support watch")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_commands_as_in_etcdctl() {
        let global = Cli::from_arguments(["watch", "-i"]).unwrap().global;
        let parsed = |line: &str| parse(line.as_bytes(), &global).unwrap();
        assert_eq!(parsed("progress"), Line::Progress);
        let Line::Watch(watch) = parsed("watch --rev 3 'a b' -- echo x") else {
            panic!("no watch")
        };
        assert_eq!((watch.rev, watch.arguments.len(), watch.command.len()), (3, 1, 2));
        for invalid in ["", "watch", "get a", "watch 'a"] {
            assert!(matches!(parsed(invalid), Line::Invalid(_)), "{invalid}");
        }
        assert!(parse(b"watch a --nonsense", &global).is_err());
    }
}
