//! Takes over the terminal, and restores it on drop.

use std::io::{IsTerminal as _, stdin, stdout};

use rustix::io::Errno;
use rustix::termios::{self, LocalModes, OptionalActions, SpecialCodeIndex, Termios};

use crate::failure::{Failure, Result};
use crate::output;

/// Switches to the alternate screen, hides the cursor, and turns line wrapping off.
const ENTER: &[u8] = b"\x1b[?1049h\x1b[?25l\x1b[?7l";
const LEAVE: &[u8] = b"\x1b[?7h\x1b[?25h\x1b[?1049l";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Size {
    pub(super) columns: usize,
    pub(super) rows: usize,
}

pub(super) struct Screen {
    original: Termios,
}

impl Screen {
    pub(super) fn is_available() -> bool {
        stdin().is_terminal()
            && stdout().is_terminal()
            && std::env::var_os("TERM").is_none_or(|name| name != "dumb")
    }

    pub(super) fn open() -> Result<Self> {
        let screen = Self { original: termios::tcgetattr(stdin()).map_err(unusable)? };
        let mut raw = screen.original.clone();
        // Disable ISIG too: Ctrl-Z would suspend `top` without restoring the terminal.
        raw.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG);
        raw.special_codes[SpecialCodeIndex::VMIN] = 0;
        raw.special_codes[SpecialCodeIndex::VTIME] = 0;
        termios::tcsetattr(stdin(), OptionalActions::Now, &raw).map_err(unusable)?;
        output::write(&mut stdout(), ENTER)?;
        Ok(screen)
    }

    /// Returns what was typed since the last call, without waiting.
    pub(super) fn keys(&self) -> Result<Vec<u8>> {
        let mut typed = [0; 64];
        match rustix::io::read(stdin(), &mut typed) {
            Ok(count) => Ok(typed[..count].to_vec()),
            Err(Errno::INTR | Errno::AGAIN) => Ok(Vec::new()),
            Err(error) => Err(unusable(error)),
        }
    }

    pub(super) fn size(&self) -> Size {
        // Serial lines and some containers report a size of zero.
        let known =
            termios::tcgetwinsize(stdout()).ok().filter(|it| it.ws_col > 0 && it.ws_row > 0);
        let (columns, rows) = known.map_or((80, 24), |size| (size.ws_col, size.ws_row));
        Size { columns: columns.into(), rows: rows.into() }
    }

    /// Replaces the lines one by one, because clearing the screen would flicker.
    pub(super) fn draw(&self, lines: &[String]) -> Result<()> {
        let rows = (1..).zip(lines).map(|(row, line)| format!("\x1b[{row};1H\x1b[2K{line}"));
        // Leave the cursor on the empty second line, so that a warning on stderr does not overwrite any data.
        output::write(&mut stdout(), (rows.collect::<String>() + "\x1b[2;1H").as_bytes())
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // Both calls fail only if the terminal is gone.
        let _ = output::write(&mut stdout(), LEAVE);
        let _ = termios::tcsetattr(stdin(), OptionalActions::Now, &self.original);
    }
}

fn unusable(error: Errno) -> Failure {
    Failure::error(format!("cannot use the terminal: {error}; --count prints plain text"))
}
