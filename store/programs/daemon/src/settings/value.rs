//! Parses and prints the values of flags.

use std::time::Duration;

use detcd_ctl::cli::parse_boolean;
use detcd_node::config::{ClientLimit, ClusterState, TlsVersion, parse_duration, parse_integer};

/// A type that can be the value of a flag.
pub(super) trait Value: Sized {
    fn parse(text: &str) -> Result<Self, String>;

    fn to_text(&self) -> String;
}

impl Value for String {
    fn parse(text: &str) -> Result<Self, String> {
        Ok(text.to_owned())
    }

    fn to_text(&self) -> String {
        self.clone()
    }
}

/// A comma-separated list. Parsing removes duplicates.
impl Value for Vec<String> {
    fn parse(text: &str) -> Result<Self, String> {
        let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
        let mut unique: Vec<String> = Vec::new();
        for item in items {
            if !unique.iter().any(|known| known == item) {
                unique.push(item.to_owned());
            }
        }
        Ok(unique)
    }

    fn to_text(&self) -> String {
        self.join(",")
    }
}

impl Value for Vec<ClientLimit> {
    fn parse(text: &str) -> Result<Self, String> {
        Vec::<String>::parse(text)?.iter().map(|entry| entry.parse()).collect()
    }

    fn to_text(&self) -> String {
        self.iter().map(ClientLimit::to_string).collect::<Vec<_>>().to_text()
    }
}

macro_rules! numbers {
    ($($number:ty),*) => {
        $(impl Value for $number {
            fn parse(text: &str) -> Result<Self, String> {
                let range = format!("{} to {}", Self::MIN, Self::MAX);
                parse_integer(text).ok_or_else(|| format!("{text:?} is not a whole number from {range}"))
            }

            fn to_text(&self) -> String {
                self.to_string()
            }
        })*
    };
}

numbers!(i64, u32, u64, usize);

impl Value for Duration {
    fn parse(text: &str) -> Result<Self, String> {
        parse_duration(text)
    }

    fn to_text(&self) -> String {
        format!("{self:?}")
    }
}

impl Value for bool {
    fn parse(text: &str) -> Result<Self, String> {
        parse_boolean(text).ok_or_else(|| format!("{text:?} is neither true nor false"))
    }

    fn to_text(&self) -> String {
        self.to_string()
    }
}

impl Value for TlsVersion {
    fn parse(text: &str) -> Result<Self, String> {
        match text {
            "TLS1.2" => Ok(Self::V1_2),
            "TLS1.3" => Ok(Self::V1_3),
            _ => Err(format!("unexpected TLS version {text:?} (must be one of: TLS1.2, TLS1.3)")),
        }
    }

    fn to_text(&self) -> String {
        match self {
            Self::V1_2 => "TLS1.2",
            Self::V1_3 => "TLS1.3",
        }
        .to_owned()
    }
}

impl Value for ClusterState {
    fn parse(text: &str) -> Result<Self, String> {
        match text {
            "new" => Ok(Self::New),
            "existing" => Ok(Self::Existing),
            _ => Err(format!("{text:?} is neither \"new\" nor \"existing\"")),
        }
    }

    fn to_text(&self) -> String {
        match self {
            Self::New => "new",
            Self::Existing => "existing",
        }
        .to_owned()
    }
}

/// Checks the value of `--v2-deprecation`. `not-yet` asks for the v2 store, which neither etcd 3.7 nor detcd has.
pub(super) fn v2_stage(text: &str) -> Result<(), String> {
    const STAGES: [&str; 4] =
        ["write-only", "write-only-skip-check", "write-only-drop-data", "gone"];
    match STAGES.contains(&text) {
        true => Ok(()),
        false => Err(format!("{text:?} is not one of {}; remove the setting", STAGES.join(", "))),
    }
}

/// Whether two texts mean the same value, such as `0` and `0s`.
pub(super) fn is_same(a: &str, b: &str) -> bool {
    let times = || Duration::parse(a).ok().zip(Duration::parse(b).ok());
    a == b || times().is_some_and(|(a, b)| a == b)
}
