//! The text of `--help`.

use super::flag::{Effect, Flag};
use super::table::FLAGS;

/// Builds the help text. Supported flags get a description; ignored, unsupported and renamed flags are only listed.
pub(super) fn text() -> String {
    let mut text = "A strongly consistent key-value store with etcd's v3 API.\n\n\
                    Usage: detcd [flags]\n       \
                    detcd backup save|list|verify|restore|undo [flags]\n       \
                    detcd takeover check|live|undo [flags]\n       \
                    detcd gateway start [flags]\n       \
                    detcd grpc-proxy start [flags]\n\n\
                    Every flag --some-flag can also be set as a variable ETCD_SOME_FLAG.\n\nFlags:\n"
        .to_owned();
    let (mut unsupported, mut former, mut without_effect) = (Vec::new(), Vec::new(), Vec::new());
    for flag in FLAGS {
        match flag.effect() {
            Effect::Config(_) | Effect::Process { .. } => text += &description(flag),
            Effect::Unsupported { .. } => unsupported.push(flag.name()),
            Effect::SameAs(_) => former.push(flag.name()),
            Effect::Ignored { .. } | Effect::Fixed { .. } => without_effect.push(flag.name()),
        }
    }
    for (title, names) in [
        ("Not supported", unsupported),
        ("Former names, with the same effect as the current ones", former),
        ("Accepted without effect, for compatibility with etcd", without_effect),
    ] {
        text += &format!("\n{title}:\n  {}\n", names.join(", "));
    }
    text
}

fn description(flag: &Flag) -> String {
    let (name, help, default) = (flag.name(), flag.help(), flag.default());
    match flag.is_switch() || default.is_empty() {
        true => format!("  --{name}\n        {help}\n"),
        false => format!("  --{name}\n        {help} (default {default})\n"),
    }
}
