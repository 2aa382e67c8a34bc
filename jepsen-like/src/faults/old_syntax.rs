//! Translates the fault files of earlier releases.

/// Rewrites a line of the old syntax in the scenario language. Other lines keep their words.
pub(super) fn translate(line: &str) -> String {
    let words: Vec<&str> = line.split('#').next().unwrap_or_default().split_whitespace().collect();
    let ["at", at, fault @ .., "for", lasting] = words.as_slice() else { return line.to_owned() };
    let fault = match fault {
        ["kill-all"] => "kill all".to_owned(),
        ["isolate", member] => format!("cut {member} from all"),
        ["cut", one, "-", other] => format!("cut {one} from {other}"),
        ["one-way", from, "-", to] => format!("one-way {from} -> {to}"),
        ["delay", "by", range] => format!("delay all - all by {range}"),
        ["lose", "0", "percent"] => return String::new(),
        ["lose", percent, "percent"] => format!("lose all - all {percent} percent"),
        ["failing-disk", member, "after", calls] => {
            format!("fail-disk {member} sync after {calls}")
        }
        ["full-disk", member, "after", calls] => format!("fill-disk {member} after {calls}"),
        ["step-clock", member, "by", by] => match by.strip_suffix('s').map(str::parse::<i64>) {
            Some(Ok(seconds)) => format!("step-clock {member} {seconds}000"),
            _ => return line.to_owned(),
        },
        _ => return line.to_owned(),
    };
    format!("at {at} {fault} for {lasting}")
}
