//! The text of `--help`.

use std::fmt::Write as _;

use super::flag::Effect;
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
            Effect::Config(_) | Effect::Process { .. } => {}
            Effect::Unsupported { .. } => {
                unsupported.push(flag.name());
                continue;
            }
            Effect::SameAs(_) => {
                former.push(flag.name());
                continue;
            }
            Effect::Ignored { .. } | Effect::Fixed { .. } => {
                without_effect.push(flag.name());
                continue;
            }
        }
        let default = flag.default();
        let default = if flag.is_switch() || default.is_empty() {
            String::new()
        } else {
            format!(" (default {default})")
        };
        writeln!(text, "  --{}\n        {}{default}", flag.name(), flag.help())
            .expect("a string can be written");
    }
    for (title, names) in [
        ("Not supported", unsupported),
        ("Former names, with the same effect as the current ones", former),
        ("Accepted without effect, for compatibility with etcd", without_effect),
    ] {
        write!(text, "\n{title}:\n  {}\n", names.join(", ")).expect("a string can be written");
    }
    text
}
