//! A fixed series of commands of every kind, including those that only a peer can forward.

use bytes::Bytes;
use detcd_machine::*;

const KEYS: [&str; 8] = ["", "a", "a", "a\0", "ab", "b", "b", "a key of some length"];
const ENDS: [&str; 6] = ["", "", "", "\0", "ab", "c"];
const NAMES: [&str; 3] = ["root", "ann", "bob"];

/// The state of splitmix64. An earlier release has applied this series, so any change needs a new checksum from it.
#[derive(Default)]
pub(super) struct Series(u64);

impl Series {
    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let bits = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (bits ^ (bits >> 31)) % bound
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }

    fn bytes(&mut self, choices: &[&'static str]) -> Bytes {
        self.pick(choices).into()
    }

    fn name(&mut self) -> String {
        self.pick(&NAMES).to_owned()
    }

    /// The ids of the members that a membership change removes. Most entries are no such change.
    pub(super) fn removal(&mut self) -> Option<[u64; 2]> {
        self.one_in(150).then(|| [self.below(12), self.below(12)])
    }

    pub(super) fn command(&mut self, machine: &Machine) -> (Requester, Command) {
        let (revision, auth_revision) = (machine.revision(), machine.auth().revision());
        let requester = match self.below(8) {
            0 => Requester::Anonymous,
            1 => Requester::User { name: self.name(), auth_revision: auth_revision - 1 },
            2..=4 => Requester::User { name: self.name(), auth_revision },
            _ => Requester::Member,
        };
        let command = match self.below(24) {
            0..=3 => Command::Put(self.put()),
            4 => Command::DeleteRange(self.delete()),
            5..=9 => Command::Txn(self.txn(revision, 2)),
            10 => Command::Compact(Compact { revision: self.near(revision) }),
            11 => Command::SetMember(MemberAttributes {
                id: self.below(12),
                name: self.name(),
                client_urls: (0..self.below(3)).map(|_| self.name()).collect(),
            }),
            12 => Command::Alarm(self.alarm(machine)),
            13..=15 => Command::Lease(self.lease()),
            16 => Command::Cluster(self.cluster()),
            _ => Command::Auth(self.auth(auth_revision)),
        };
        (requester, command)
    }

    fn near(&mut self, revision: i64) -> i64 {
        revision + self.pick(&[-9, -2, -1, 0, 0, 1])
    }

    fn put(&mut self) -> Put {
        Put {
            // No correct leader proposes a put with an empty key.
            key: self.bytes(&KEYS[1..]),
            value: self.bytes(&KEYS),
            lease: self.pick(&[0, 0, 1, 2]),
            prev_kv: self.one_in(4),
            ignore_value: self.one_in(8),
            ignore_lease: self.one_in(8),
        }
    }

    fn delete(&mut self) -> DeleteRange {
        DeleteRange {
            key: self.bytes(&KEYS),
            range_end: self.bytes(&ENDS),
            prev_kv: self.one_in(3),
        }
    }

    fn txn(&mut self, revision: i64, depth: u8) -> Txn {
        Txn {
            compare: (0..self.below(3)).map(|_| self.compare(revision)).collect(),
            success: (0..self.below(4)).map(|_| self.op(revision, depth)).collect(),
            failure: (0..self.below(3)).map(|_| self.op(revision, depth)).collect(),
        }
    }

    fn compare(&mut self, revision: i64) -> Compare {
        use CompareResult::{Equal, Greater, Less, NotEqual};
        let target = match self.below(5) {
            0 => CompareTarget::Version(self.pick(&[0, 1, 2])),
            1 => CompareTarget::CreateRevision(self.near(revision)),
            2 => CompareTarget::ModRevision(self.near(revision)),
            3 => CompareTarget::Value(self.bytes(&KEYS)),
            _ => CompareTarget::Lease(self.pick(&[0, 1, 2])),
        };
        let result = self.pick(&[Equal, Greater, Less, NotEqual]);
        Compare { key: self.bytes(&KEYS), range_end: self.bytes(&ENDS), result, target }
    }

    fn op(&mut self, revision: i64, depth: u8) -> TxnOp {
        match self.below(6) {
            0 => TxnOp::DeleteRange(self.delete()),
            1 => TxnOp::Range(Range {
                key: self.bytes(&KEYS),
                range_end: self.bytes(&ENDS),
                revision: if self.one_in(2) { self.near(revision) } else { 0 },
                ..Range::default()
            }),
            2 if depth > 0 => TxnOp::Txn(self.txn(revision, depth - 1)),
            _ => TxnOp::Put(self.put()),
        }
    }

    /// An alarm blocks many commands, so most alarms are soon cleared.
    fn alarm(&mut self, machine: &Machine) -> AlarmCommand {
        let kind = self.pick(&[AlarmKind::NoSpace, AlarmKind::Corrupt]);
        let alarm = Alarm { kind, member: self.below(2) };
        match self.below(4) {
            0 => AlarmCommand::Activate(alarm),
            _ => AlarmCommand::Deactivate(machine.alarms().next().unwrap_or(alarm)),
        }
    }

    fn lease(&mut self) -> LeaseCommand {
        let id = self.pick(&[1, 2]);
        match self.below(5) {
            0 => LeaseCommand::Revoke { id },
            1 | 2 => LeaseCommand::Grant(LeaseGrant { id, ttl: self.pick(&[5, 60]) }),
            _ => {
                let checkpoint = |id| LeaseCheckpoint { id, remaining_ttl: self.pick(&[0, 3, 90]) };
                LeaseCommand::Checkpoint([id, 2].map(checkpoint).into())
            }
        }
    }

    fn cluster(&mut self) -> ClusterCommand {
        let version = Version { major: 3, minor: self.pick(&[5, 6, 7]) };
        match self.below(5) {
            0 => ClusterCommand::CancelDowngrade,
            1 => ClusterCommand::SetVersion(version),
            _ => ClusterCommand::EnableDowngrade(version),
        }
    }

    fn auth(&mut self, auth_revision: u64) -> AuthCommand {
        use PermissionKind::{Read, ReadWrite, Write};
        let (user, role, password) = (self.name(), self.name(), self.bytes(&NAMES));
        let (key, range_end) = (self.bytes(&KEYS), self.bytes(&ENDS));
        match self.below(26) {
            0..=2 => AuthCommand::Enable,
            3 => AuthCommand::Disable,
            4 => AuthCommand::Authenticate {
                user,
                auth_revision: auth_revision - self.below(2),
                token: role,
            },
            5..=7 => AuthCommand::UserAdd { user, password, no_password: self.one_in(4) },
            8 => AuthCommand::UserDelete { user },
            9 => AuthCommand::UserChangePassword { user, password },
            10..=13 => AuthCommand::UserGrantRole { user, role },
            14 => AuthCommand::UserRevokeRole { user, role },
            15..=17 => AuthCommand::RoleAdd { role },
            18 => AuthCommand::RoleDelete { role },
            19 | 20 => AuthCommand::RoleRevokePermission { role, key, range_end },
            _ => {
                let kind = self.pick(&[Read, Write, ReadWrite]);
                let permission = (!self.one_in(10)).then_some(Permission { kind, key, range_end });
                AuthCommand::RoleGrantPermission { role, permission }
            }
        }
    }
}
