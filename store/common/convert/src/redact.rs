//! Formats requests for log lines as etcd does. Values may be secret, so only their sizes are shown.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use detcd_machine::{
    ClusterCommand, Command, Compare, CompareTarget, DeleteRange, LeaseCommand, Put, Range, Txn,
    TxnOp,
};

/// Maximum length of a description in bytes. The rest is omitted.
const TEXT_BYTES_MAX: usize = 4 << 10;

/// Wraps a request so that `Display` prints it without its values.
pub struct Redacted<T>(pub(crate) T);

/// The description of `request`, shortened if it is long.
pub fn describe<T>(request: T) -> String
where
    Redacted<T>: Display,
{
    let mut text = Redacted(request).to_string();
    if text.len() > TEXT_BYTES_MAX {
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        text.push_str("...");
    }
    text
}

/// Formats a time since the Unix epoch as in etcd's log, such as `2026-12-23T08:00:02.919240Z`.
pub fn utc(time: Duration) -> String {
    let (days, second) = (time.as_secs() / 86_400, time.as_secs() % 86_400);
    // Years begin in March here, so that the leap day is the last day of a year. 719,468 days separate 0000-03-01 from
    // the Unix epoch, and the calendar repeats after an era of 400 years.
    let (era, day) = ((days + 719_468) / 146_097, (days + 719_468) % 146_097);
    let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let month = if month < 10 { month + 3 } else { month - 9 };
    let year = 400 * era + year + u64::from(month <= 2);
    let (hour, minute, second) = (second / 3600, second / 60 % 60, second % 60);
    let micros = time.subsec_micros();
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{micros:06}Z")
}

fn keys(f: &mut Formatter<'_>, key: &[u8], range_end: &[u8]) -> fmt::Result {
    write!(f, "key:\"{}\"", key.escape_ascii())?;
    if range_end.is_empty() {
        return Ok(());
    }
    write!(f, " range_end:\"{}\"", range_end.escape_ascii())
}

impl Display for Redacted<&Put> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        keys(f, &self.0.key, &[])?;
        write!(f, " value_size:{} ", self.0.value.len())?;
        if self.0.lease != 0 {
            write!(f, "lease:{} ", self.0.lease)?;
        }
        Ok(())
    }
}

impl Display for Redacted<&Range> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        keys(f, &self.0.key, &self.0.range_end)?;
        for (name, number) in [("limit", self.0.limit), ("revision", self.0.revision)] {
            if number != 0 {
                write!(f, " {name}:{number}")?;
            }
        }
        for (name, is_set) in [("keys_only", self.0.keys_only), ("count_only", self.0.count_only)] {
            if is_set {
                write!(f, " {name}:true")?;
            }
        }
        Ok(())
    }
}

impl Display for Redacted<&DeleteRange> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        keys(f, &self.0.key, &self.0.range_end)
    }
}

impl Display for Redacted<&Compare> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let target = match &self.0.target {
            CompareTarget::Version(version) => format!("version:{version}"),
            CompareTarget::CreateRevision(revision) => format!("create_revision:{revision}"),
            CompareTarget::ModRevision(revision) => format!("mod_revision:{revision}"),
            CompareTarget::Lease(lease) => format!("lease:{lease}"),
            CompareTarget::Value(value) => format!("value_size:{}", value.len()),
        };
        write!(f, "result:{:?} ", self.0.result)?;
        keys(f, &self.0.key, &self.0.range_end)?;
        write!(f, " {target}")
    }
}

impl Display for Redacted<&TxnOp> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.0 {
            TxnOp::Range(range) => write!(f, "request_range:<{}>", Redacted(range)),
            TxnOp::Put(put) => write!(f, "request_put:<{}>", Redacted(put)),
            TxnOp::DeleteRange(range) => write!(f, "request_delete_range:<{}>", Redacted(range)),
            TxnOp::Txn(txn) => write!(f, "request_txn:<{}>", Redacted(txn)),
        }
    }
}

fn list<'a, T: 'a>(
    f: &mut Formatter<'_>,
    name: &str,
    items: impl IntoIterator<Item = &'a T>,
) -> fmt::Result
where
    Redacted<&'a T>: Display,
{
    write!(f, "{name}:<")?;
    for (number, item) in items.into_iter().enumerate() {
        let space = if number == 0 { "" } else { " " };
        write!(f, "{space}{}", Redacted(item))?;
    }
    write!(f, ">")
}

impl Display for Redacted<&Txn> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        list(f, "compare", &self.0.compare)?;
        list(f, " success", &self.0.success)?;
        list(f, " failure", &self.0.failure)
    }
}

impl Display for Redacted<&Command> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.0 {
            Command::Put(put) => write!(f, "put:<{}>", Redacted(put)),
            Command::DeleteRange(range) => write!(f, "delete_range:<{}>", Redacted(range)),
            Command::Txn(txn) => write!(f, "txn:<{}>", Redacted(txn)),
            Command::Compact(compact) => write!(f, "compaction:<revision:{}>", compact.revision),
            Command::Lease(LeaseCommand::Grant(lease)) => {
                write!(f, "lease_grant:<ttl:{}-second id:{:016x}>", lease.ttl, lease.id)
            }
            Command::Lease(LeaseCommand::Revoke { id }) => {
                write!(f, "lease_revoke:<id:{id:016x}>")
            }
            Command::Lease(LeaseCommand::Checkpoint(leases)) => {
                write!(f, "lease_checkpoint:<{} leases>", leases.len())
            }
            Command::Alarm(_) => f.write_str("alarm"),
            Command::SetMember(member) => {
                write!(f, "cluster_member_attr_set:<member_ID:{:x}>", member.id)
            }
            Command::Cluster(ClusterCommand::SetVersion(_)) => f.write_str("cluster_version_set"),
            Command::Cluster(ClusterCommand::EnableDowngrade(_)) => {
                f.write_str("downgrade_info_set:<enabled:true>")
            }
            Command::Cluster(ClusterCommand::CancelDowngrade) => {
                f.write_str("downgrade_info_set:<enabled:false>")
            }
            // Auth commands contain password hashes and tokens, so their content is never logged.
            Command::Auth(_) => f.write_str("auth"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptions_name_keys_but_no_values() {
        let put = Put { key: "k\n".into(), value: "secret".into(), ..Default::default() };
        let command = Command::Put(put.clone());
        assert_eq!(describe(&command), r#"put:<key:"k\n" value_size:6 >"#);
        let target = CompareTarget::Value("secret".into());
        let compare = Compare {
            key: "a".into(),
            range_end: "b".into(),
            result: detcd_machine::CompareResult::Equal,
            target,
        };
        let txn = Txn { compare: vec![compare], success: vec![TxnOp::Put(put)], failure: vec![] };
        assert_eq!(
            describe(&txn),
            r#"compare:<result:Equal key:"a" range_end:"b" value_size:6> success:<request_put:<key:"k\n" value_size:6 >> failure:<>"#
        );
    }

    #[test]
    fn unix_times_are_formatted_as_utc_dates() {
        for (seconds, text) in [
            (0, "1970-01-01T00:00:00.000007Z"),
            (951_782_400, "2000-02-29T00:00:00.000007Z"),
            (951_868_799, "2000-02-29T23:59:59.000007Z"),
            (1_798_012_802, "2026-12-23T08:00:02.000007Z"),
            (4_107_542_400, "2100-03-01T00:00:00.000007Z"),
        ] {
            assert_eq!(utc(Duration::new(seconds, 7_000)), text);
        }
    }

    #[test]
    fn long_descriptions_are_cut() {
        let range = Range { key: vec![b'k'; 10_000].into(), ..Default::default() };
        assert_eq!(describe(&range).len(), TEXT_BYTES_MAX + 3);
    }
}
