//! Reads the user's credentials from the flags or from a password prompt.

use std::sync::OnceLock;

use crate::cli::Global;
use crate::failure::Result;
use crate::terminal;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Login {
    Nobody,
    Password {
        name: String,
        password: String,
        /// Whether a local token suffices, which a member issues without a quorum.
        is_rescue: bool,
    },
    /// The token from `--auth-jwt-token`, which another program has issued.
    Token(String),
}

impl Login {
    /// Reads the login from the flags. Asks for the password if it is missing there.
    pub(crate) fn of(global: &Global) -> Result<Self> {
        // Like etcdctl, ignore the user if there is a token.
        if !global.auth_jwt_token.is_empty() {
            return Ok(Self::Token(global.auth_jwt_token.clone()));
        }
        let ask = || asked_once(&global.typed_password, || terminal::secret("Password: "));
        Self::with(&global.user, &global.password, ask)
    }

    pub(crate) fn for_rescue(mut self) -> Self {
        if let Self::Password { is_rescue, .. } = &mut self {
            *is_rescue = true;
        }
        self
    }

    /// Whether [`Self::of`] would read a password from stdin.
    pub(crate) fn is_asked_for(global: &Global) -> bool {
        global.auth_jwt_token.is_empty()
            && global.password.is_empty()
            && !global.user.is_empty()
            && !global.user.contains(':')
    }

    /// Like [`Self::of`], for the destination cluster of `make-mirror`.
    pub(crate) fn with_password(user: &str, password: &str, prompt: &str) -> Result<Self> {
        Self::with(user, password, || terminal::secret(prompt))
    }

    /// `user` is a name, or `name:password`.
    fn with(user: &str, password: &str, ask: impl FnOnce() -> Result<String>) -> Result<Self> {
        let (name, password) = match user.split_once(':') {
            _ if user.is_empty() => return Ok(Self::Nobody),
            _ if !password.is_empty() => (user, password.to_owned()),
            Some((name, password)) => (name, password.to_owned()),
            None => (user, ask()?),
        };
        Ok(Self::Password { name: name.to_owned(), password, is_rescue: false })
    }
}

fn asked_once(typed: &OnceLock<String>, ask: impl FnOnce() -> Result<String>) -> Result<String> {
    match typed.get() {
        Some(password) => Ok(password.clone()),
        None => {
            let password = ask()?;
            Ok(typed.get_or_init(|| password).clone())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_piped_password_serves_all_endpoints() {
        // Simulates a stdin with one line, so a second read would get EOF.
        let mut lines = ["secret"].into_iter();
        let typed = OnceLock::new();
        for _ in 0..2 {
            let read = || Ok(lines.next().unwrap_or_default().to_owned());
            assert_eq!(asked_once(&typed, read).unwrap(), "secret");
        }
    }
}
