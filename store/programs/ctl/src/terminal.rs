//! Input from the terminal.

use std::io::{self, BufRead as _, IsTerminal as _};

use crate::failure::{Failure, Result};

/// Asks for a password on stderr, so that stdout has only results.
pub(crate) fn secret(prompt: &str) -> Result<String> {
    crate::notice::write(prompt);
    secret_line().inspect(|_| crate::notice::write(end_of_prompt()))
}

/// A terminal echoes the line break after a password, but a pipe does not.
pub(crate) fn end_of_prompt() -> &'static str {
    if io::stdin().is_terminal() { "" } else { "\n" }
}

/// Reads a line from stdin, with echo disabled if stdin is a terminal. EOF counts as an empty line. Like etcdctl, drops
/// the whitespace around it.
pub(crate) fn secret_line() -> Result<String> {
    let line = if io::stdin().is_terminal() {
        rpassword::read_password()
    } else {
        let mut line = String::new();
        io::stdin().lock().read_line(&mut line).map(|_| line)
    };
    let line = line.map_err(|error| Failure::error(format!("reading the password: {error}")))?;
    Ok(line.trim().to_owned())
}
