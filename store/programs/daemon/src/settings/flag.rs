//! A flag: its name, its effect on detcd, and its help text.

use std::time::Duration;

use detcd_node::config::Config;

use super::value::Value as _;

/// A flag's name, effect and help text. Each flag `--some-flag` can also be set by the variable
/// `ETCD_SOME_FLAG`.
#[derive(Debug)]
pub(super) struct Flag(pub(super) &'static str, pub(super) Effect, pub(super) &'static str);

#[derive(Debug)]
pub(super) enum Effect {
    /// Sets a field of [`Config`]. The default comes from `Config::default()`.
    Config(Field),
    /// A setting that the daemon handles itself, such as logging.
    Process { default: &'static str },
    /// The flag is accepted and ignored, because detcd needs no such setting.
    Ignored { default: &'static str },
    /// detcd always behaves as with `default`. Any other value is ignored, with a warning that gives `reason`.
    Fixed { default: &'static str, reason: &'static str },
    /// Any value but `default` is refused, because ignoring it would be dangerous.
    Unsupported { default: &'static str, advice: &'static str },
    /// This flag is a former name of the given flag.
    SameAs(&'static str),
}

/// Reads and writes one field of [`Config`] as a string.
#[derive(Debug)]
pub(super) struct Field {
    pub(super) get: fn(&Config) -> String,
    pub(super) set: fn(&mut Config, &str) -> Result<(), String>,
}

impl Flag {
    pub(super) fn name(&self) -> &'static str {
        self.0
    }

    pub(super) fn effect(&self) -> &Effect {
        &self.1
    }

    /// The line in the help; empty for flags without effect.
    pub(super) fn help(&self) -> &'static str {
        self.2
    }

    /// The default value from the flag table. Empty for flags whose default is in [`Config`].
    pub(super) fn default_text(&self) -> &'static str {
        match self.effect() {
            Effect::Process { default }
            | Effect::Ignored { default }
            | Effect::Fixed { default, .. }
            | Effect::Unsupported { default, .. } => default,
            Effect::Config(_) | Effect::SameAs(_) => "",
        }
    }

    pub(super) fn default(&self) -> String {
        match self.effect() {
            Effect::Config(field) => (field.get)(&Config::default()),
            _ => self.default_text().to_owned(),
        }
    }

    /// Whether the flag takes a duration, such as `5s`.
    pub(super) fn is_time(&self) -> bool {
        let default = self.default();
        default.parse::<u64>().is_err() && Duration::parse(&default).is_ok()
    }

    pub(super) fn is_number(&self) -> bool {
        self.default().parse::<i64>().is_ok()
    }

    /// Whether `--flag` alone means `--flag=true`.
    pub(super) fn is_switch(&self) -> bool {
        matches!(self.default().as_str(), "true" | "false")
    }

    /// Returns the value, with a boolean as `true` or `false`. An ignored flag accepts any text.
    pub(super) fn normalized(&self, text: &str) -> Result<String, String> {
        let is_boolean = self.is_switch() && !matches!(self.effect(), Effect::Ignored { .. });
        Ok(if is_boolean { bool::parse(text)?.to_string() } else { text.to_owned() })
    }

    /// The name of the environment variable that sets this flag.
    pub(super) fn variable(&self) -> String {
        format!("ETCD_{}", self.name().to_uppercase().replace('-', "_"))
    }
}
