//! Errors of a command: a message for people and an exit code for scripts.

use tonic::Status;

/// An error of the server or the network.
const ERROR: u8 = 1;
/// The login or a lease keep-alive failed. An unreachable endpoint gives `ERROR` instead.
const BAD_CONNECTION: u8 = 2;
/// Invalid input on stdin.
const INVALID_INPUT: u8 = 3;
/// The feature is not supported.
const BAD_FEATURE: u8 = 4;
/// The command was interrupted.
const INTERRUPTED: u8 = 5;
const BAD_ARGUMENTS: u8 = 128;

/// etcdctl's message for a timeout.
pub(crate) const TIME_IS_UP: &str = "context deadline exceeded";

pub type Result<T, E = Failure> = std::result::Result<T, E>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The message after `Error: `; `None` if everything is already printed.
    pub text: Option<String>,
    pub code: u8,
}

impl Failure {
    fn new(code: u8, text: impl Into<String>) -> Self {
        Self { text: Some(text.into()), code }
    }

    pub fn error(text: impl Into<String>) -> Self {
        Self::new(ERROR, text)
    }

    pub fn connection(text: impl Into<String>) -> Self {
        Self::new(BAD_CONNECTION, text)
    }

    /// Changes the exit code to that of a connection error.
    #[must_use]
    pub fn of_connection(self) -> Self {
        Self { code: BAD_CONNECTION, ..self }
    }

    /// Whether the exit code is `BAD_CONNECTION`. After a connection attempt, this means that the login was rejected,
    /// so retrying is pointless.
    pub fn is_of_connection(&self) -> bool {
        self.code == BAD_CONNECTION
    }

    /// Adds context to the message, in the form `what (original message)`.
    #[must_use]
    pub fn because(self, what: &str) -> Self {
        Self { text: self.text.map(|text| format!("{what} ({text})")), ..self }
    }

    pub fn arguments(text: impl Into<String>) -> Self {
        Self::new(BAD_ARGUMENTS, text)
    }

    pub fn input(text: impl Into<String>) -> Self {
        Self::new(INVALID_INPUT, text)
    }

    pub fn feature(text: impl Into<String>) -> Self {
        Self::new(BAD_FEATURE, text)
    }

    pub fn interrupted(text: impl Into<String>) -> Self {
        Self::new(INTERRUPTED, text)
    }

    /// An early exit with code 0 and no message, for example after the help was printed.
    pub fn said() -> Self {
        Self { text: None, code: 0 }
    }

    pub fn into_text(self) -> String {
        self.text.unwrap_or_default()
    }

    /// Prints the message to stderr and returns the exit code.
    pub fn tell(&self) -> u8 {
        if let Some(text) = &self.text {
            match text.split_once(": ") {
                // Print the cause on its own line, so that the last line matches etcdctl's. Scripts compare it.
                Some((TIME_IS_UP, cause)) => notice!("Cause: {cause}\nError: {TIME_IS_UP}"),
                _ => notice!("Error: {text}"),
            }
        }
        self.code
    }
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        Self::error(status.message())
    }
}
