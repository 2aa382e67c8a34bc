//! Generates `docs/reference/flags.md` from the flag table.

use super::flag::Effect;
use super::table::FLAGS;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/flags.md");
const RENEW: &str = "DETCD_REGENERATE=1 cargo test -p detcd-daemon --bin detcd reference";

fn page() -> String {
    let mut tables = [
        "With an effect\n\n| flag | default | meaning |\n|---|---|---|",
        "Refused\n\n| flag | instead |\n|---|---|",
        "Ignored with a warning\n\n| flag | value without a warning | reason |\n|---|---|---|",
        "Former names\n\n| flag | current name |\n|---|---|",
        "Ignored\n\ndetcd accepts these flags, so that etcd's command lines work.\n",
    ]
    .map(|head| format!("\n## {head}\n"));
    for flag in FLAGS {
        let (name, default) = (format!("`--{}`", flag.name()), flag.default());
        let default = if default.is_empty() { default } else { format!("`{default}`") };
        let (table, line) = match flag.effect() {
            Effect::Config(_) | Effect::Process { .. } => {
                (0, format!("| {name} | {default} | {} |\n", flag.help()))
            }
            Effect::Unsupported { advice, .. } => (1, format!("| {name} | {advice} |\n")),
            Effect::Fixed { reason, .. } => (2, format!("| {name} | {default} | {reason} |\n")),
            Effect::SameAs(current) => (3, format!("| {name} | `--{current}` |\n")),
            Effect::Ignored { .. } => (4, format!("- {name}\n")),
        };
        tables[table] += &line;
    }
    format!(
        "# Flags of detcd\n\n<!-- Generated. To renew: {RENEW} -->\n\n\
         Each flag `--some-flag` is also a variable `ETCD_SOME_FLAG`. \
         [Settings](../operate/settings.md) describes the configuration file and reloads.\n\
         The commands `backup`, `takeover`, `gateway` and `grpc-proxy` list their own flags with `--help`.\n{}",
        tables.concat()
    )
}

#[test]
fn the_page_matches_the_flag_table() {
    if std::env::var_os("DETCD_REGENERATE").is_some() {
        std::fs::write(PAGE, page()).unwrap();
    }
    assert!(std::fs::read_to_string(PAGE).unwrap() == page(), "flags.md is outdated: run {RENEW}");
}
