//! `--feature-gates`: etcd's optional features as `name=true,name=false`.

use detcd_node::config::Config;

use super::flag::{Effect, Field};
use super::value::Value;

/// Feature gates that are accepted but ignored, because detcd's behaviour for them is not
/// configurable.
const FIXED: [&str; 8] = [
    "AllBeta",
    "FastLeaseKeepAlive",
    "LeaseCheckpoint",
    "LeaseCheckpointPersist",
    "PriorityRequest",
    "SetMemberLocalAddr",
    "StopGRPCServiceOnDefrag",
    "TxnModeWriteWithSharedBuffer",
];

pub(super) const FEATURE_GATES: Effect = Effect::Config(Field { get: |_| String::new(), set });

fn set(config: &mut Config, text: &str) -> Result<(), String> {
    let mut given = Vec::new();
    for gate in text.split(',').map(str::trim).filter(|gate| !gate.is_empty()) {
        let (name, value) =
            gate.split_once('=').ok_or_else(|| format!("missing bool value for {gate}"))?;
        let value = bool::parse(value.trim())
            .map_err(|problem| format!("invalid value of {name}: {problem}"))?;
        given.push((name.trim(), value));
    }
    // A feature's own setting has precedence over AllAlpha.
    given.sort_by_key(|(name, _)| *name != "AllAlpha");
    for (name, value) in given {
        match name {
            "AllAlpha" => {
                config.initial_corrupt_check = value;
                config.compact_hash_check = value;
            }
            "InitialCorruptCheck" => config.initial_corrupt_check = value,
            "CompactHashCheck" => config.compact_hash_check = value,
            _ if FIXED.contains(&name) => {}
            _ => return Err(format!("unrecognized feature gate: {name}")),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gates_are_read_as_etcd_reads_them() {
        let read = |text: &str| {
            let mut config = Config::default();
            set(&mut config, text)?;
            Ok::<_, String>((config.initial_corrupt_check, config.compact_hash_check))
        };
        assert_eq!(read(""), Ok((false, false)));
        assert_eq!(read("InitialCorruptCheck=true, LeaseCheckpoint=true"), Ok((true, false)));
        assert_eq!(read("CompactHashCheck=false,AllAlpha=true"), Ok((true, false)));
        assert_eq!(read("Foo=true"), Err("unrecognized feature gate: Foo".to_owned()));
        assert_eq!(read("AllAlpha"), Err("missing bool value for AllAlpha".to_owned()));
        assert!(read("AllAlpha=maybe").is_err());
    }
}
