//! Corrupts stored data: the steps `flip-bit`, `break-sector` and `stray-write`.
//!
//! These steps change data that is already durable; `stray-write` copies one stored sector over another. In contrast,
//! [`super::misdirected_writes`] redirects a member's next write, so the new data is also missing at its intended
//! offset.
//!
//! A member that detects damage must stop or repair itself. The run treats a damaged member as lost, even before the
//! member notices. It damages only as many members as the cluster can lose, so a quorum keeps all acknowledged data.
//! This is the rule of TigerBeetle's fault atlas, adapted to a log that is not repaired from other members.

use detcd_node::wal;

use super::fault_log::Place;
use crate::dice::Dice;
use crate::run::checks::allowed_stops::FOREVER;
use crate::run::checks::block_repair;
use crate::run::cluster::members::Members;
use crate::run::cluster::quorum;
use crate::step::Damage;

/// The name prefix of write-ahead log files. Sorting their names puts the newest file last.
pub(crate) const LOG: &str = "wal-";
const SECTOR_BYTES: usize = 512;

pub(crate) fn damage(
    members: &Members,
    member: usize,
    damage: Damage,
    files: &str,
    dice: &mut Dice,
) {
    if !members.disks.is_damaged(member) && !quorum::can_spare(members, member) {
        members.steps.skip_current(format!("the quorum may need the data of member {member}"));
        return;
    }
    let host = members.host(member);
    let disk = host.disk();
    let length = |name: &String| {
        let durable = disk.durable_bytes(name).map_or(0, |bytes| bytes.len());
        disk.current_bytes(name).map_or(0, |bytes| bytes.len().min(durable))
    };
    let mut names = disk.durable_names();
    names.sort();
    let newest = names.iter().rposition(|name| wal::is_segment(name));
    let meant = names
        .iter()
        .enumerate()
        .filter(|(_, name)| name.starts_with(files) && !name.starts_with(wal::TORN_TAIL))
        .filter(|(at, name)| Some(*at) != newest && length(name) > 0);
    let meant: Vec<&String> = meant.map(|(_, name)| name).collect();
    if meant.is_empty() {
        members.steps.skip_current(format!(
            "member {member} has no matching file with durable data, apart from its newest log file"
        ));
        return;
    }
    let name = dice.pick(&meant).as_str();
    let bytes = length(&name.to_owned());
    let sectors = bytes.div_ceil(SECTOR_BYTES);
    let has_copies = block_repair::has_copies(members, member, name);
    let (at, done) = match damage {
        Damage::FlipBit => {
            let bit = dice.index(bytes * 8);
            match has_copies && dice.percent(50) {
                true => (bit / 8, disk.flip_bit_under_cache(name, bit as u64)),
                false => (bit / 8, disk.flip_bit(name, bit as u64)),
            }
        }
        Damage::BreakSector => {
            let sector = dice.index(sectors);
            (sector * SECTOR_BYTES, disk.break_sector(name, sector as u64))
        }
        // Copies one durable sector over another sector with different content.
        Damage::StrayWrite => {
            let content = disk.durable_bytes(name).unwrap_or_default();
            let to = dice.index(sectors);
            let sector =
                |at: usize| &content[at * SECTOR_BYTES..((at + 1) * SECTOR_BYTES).min(bytes)];
            let others: Vec<usize> =
                (0..sectors).filter(|from| sector(*from) != sector(to)).collect();
            if others.is_empty() {
                members.steps.skip_current(format!("all sectors of {name} have the same content"));
                return;
            }
            let from = *dice.pick(&others);
            (to * SECTOR_BYTES, disk.misplace_sector(name, from as u64, to as u64))
        }
    };
    if done.is_err() {
        // The file was removed, but the removal is not durable yet.
        members.steps.skip_current(format!("{name} was about to be removed"));
        return;
    }
    members.disks.damage(member, has_copies);
    members.may_stop(member, Some(FOREVER));
    let text = format!("disk of {member}: {} in {name}, byte {at}", damage.kind().name());
    members.log.begin(Place::Disk, None, text);
}
