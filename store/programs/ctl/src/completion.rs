//! Completion scripts for shells.

use clap::Command;
use clap_complete::{Shell, generate};

use crate::failure::{Failure, Result};

/// The script that completes the command line of `program`.
pub(crate) fn script(mut command: Command, program: &str, arguments: &[String]) -> Result<Vec<u8>> {
    let shell = match arguments {
        [shell] => match shell.as_str() {
            "bash" => Shell::Bash,
            "zsh" => Shell::Zsh,
            "fish" => Shell::Fish,
            "powershell" => Shell::PowerShell,
            other => {
                let text = format!("invalid argument \"{other}\" for \"{program} completion\"");
                return Err(Failure::error(format!("{text}; use bash, zsh, fish or powershell")));
            }
        },
        other => {
            return Err(Failure::error(format!("accepts 1 arg(s), received {}", other.len())));
        }
    };
    let mut script = Vec::new();
    generate(shell, &mut command, program, &mut script);
    Ok(script)
}
