//! Draws the request of any method from its descriptor. Nobody chooses the fields, so a new field is drawn too.
//!
//! Each request has a focus in the model's state: a key, a lease and a permission. Most fields take their value from
//! the focus, or lie just beside it.

use bytes::Bytes;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor, ReflectMessage,
    Value,
};

use crate::dice::Dice;
use crate::history::KeyValue;
use crate::model::{Grant, Span, Store};

/// Every password that a request sets.
pub const PASSWORDS: [&str; 3] = ["secret", "\u{0}\u{e9}", ""];

const DEPTH_MAX: u64 = 5;
/// The kinds of operations, without the nested transaction.
const CHOICES: usize = 3;
const KEYS: [&[u8]; 8] = [b"a", b"a", b"b", b"a/b", b"k0000", b"\0", b"\xff", b"\xff\xff\0"];
const NUMBERS: [i64; 10] = [1, 1, 2, 2, 3, 60, -1, 1 << 40, i64::MAX, i64::MIN];
const USERS: [&str; 6] =
    ["user-1", "user-1", "user-2", "simulated member", "root", "\"\n\u{1F600}"];
const ROLES: [&str; 6] = ["role-1", "role-1", "role-2", "role-2", "root", "\"\n\u{1F600}"];
/// The focus is often one of this many latest changes, so that concurrent calls meet on one key.
const RECENT: usize = 4;
/// The callers move on to another permission after this many changes of keys.
const FOCUS_CHANGES: usize = 100;

/// Draws a request that suits the state of `store`.
pub fn draw_request(method: &MethodDescriptor, store: &Store, dice: &mut Dice) -> DynamicMessage {
    let focus = Focus::of(draw_grant(store, None, dice));
    Generator::new(store, &focus, dice).request(method)
}

/// What several requests are about.
#[derive(Debug, Clone)]
pub(super) struct Focus {
    pub(super) grant: Grant,
    /// A key and a lease. With `None`, each request draws its own.
    objects: Option<(KeyValue, i64)>,
}

impl Focus {
    pub(super) fn of(grant: Grant) -> Self {
        Self { grant, objects: None }
    }

    pub(super) fn fixed(store: &Store, dice: &mut Dice) -> Self {
        let focus = Self::of(draw_grant(store, None, dice));
        let mut generator = Generator::new(store, &focus, dice);
        let lease = generator.lease();
        Self { objects: Some((generator.kv, lease)), ..focus }
    }
}

/// The permissions of users who can log in, except root's.
pub(super) fn usable_grants(store: &Store) -> Vec<Grant> {
    let accounts = &store.tables.accounts;
    let can_log_in = |user: &str| user != "root" && accounts.password(user).is_some();
    let mut grants = accounts.grants();
    grants.retain(|it| it.permission.is_some() && it.user.as_deref().is_some_and(can_log_in));
    grants
}

/// Draws the permission for a focus. Takes one of `user`, if that user has any.
pub(super) fn draw_grant(store: &Store, user: Option<&str>, dice: &mut Dice) -> Grant {
    let mut usable = usable_grants(store);
    if usable.iter().any(|it| it.user.as_deref() == user) {
        usable.retain(|it| it.user.as_deref() == user);
    }
    let grant = match dice.weighted(&[50, 35, 15]) {
        // For a while, all callers meet on this permission.
        0 => usable.get(store.keys.changes().len() / FOCUS_CHANGES % usable.len().max(1)),
        1 => usable.get(dice.index(usable.len())),
        _ => None,
    };
    grant.cloned().unwrap_or_else(|| {
        let all = store.tables.accounts.grants();
        all.get(dice.index(all.len())).cloned().unwrap_or_default()
    })
}

pub(super) struct Generator<'a> {
    store: &'a Store,
    dice: &'a mut Dice,
    /// A key that exists, or has been deleted.
    kv: KeyValue,
    lease: Option<i64>,
    grant: Grant,
    /// If set, all operations of a transaction are of this kind. Only a transaction without writes may skip the log.
    choice: Option<usize>,
}

impl<'a> Generator<'a> {
    pub(super) fn new(store: &'a Store, focus: &Focus, dice: &'a mut Dice) -> Self {
        let (kv, lease) = focus.objects.clone().unzip();
        let (grant, choice) = (focus.grant.clone(), dice.percent(30).then(|| dice.index(CHOICES)));
        let mut generator = Self { store, dice, kv: kv.unwrap_or_default(), lease, grant, choice };
        if lease.is_none() {
            generator.move_focus();
        }
        generator
    }

    pub(super) fn request(&mut self, method: &MethodDescriptor) -> DynamicMessage {
        self.message(&method.input(), 0)
    }

    /// Sets or clears one field at any depth, and returns its name.
    pub(super) fn vary(&mut self, message: &mut DynamicMessage) -> String {
        let fields = Vec::from_iter(message.descriptor().fields());
        let mut inner = inner_messages(message);
        if !inner.is_empty() && self.dice.percent(90) {
            let place = self.dice.index(inner.len());
            return self.vary(inner[place]);
        }
        let Some(field) = fields.get(self.dice.index(fields.len())) else { return String::new() };
        if message.has_field(field) && self.dice.percent(40) {
            message.clear_field(field);
        } else {
            message.set_field(field, self.content(field, 1));
        }
        if message.descriptor().name() == "Compare" {
            align_target(message);
        }
        field.full_name().to_owned()
    }

    fn content(&mut self, field: &FieldDescriptor, depth: u64) -> Value {
        if field.is_list() {
            Value::List(self.list(field, depth))
        } else {
            self.value(field, depth)
        }
    }

    fn move_focus(&mut self) {
        let (keys, dice) = (&self.store.keys, &mut *self.dice);
        let changes = keys.changes();
        let permitted = self.grant.permission.as_ref().map(|(key, end, _)| Span::new(key, end));
        let key = match (dice.below(10), permitted) {
            (0..=3, Some(span)) => {
                let inside: Vec<_> = keys.span_at(&span, i64::MAX).take(RECENT).collect();
                let first = self.grant.permission.as_ref().map(|it| &it.0);
                inside.get(dice.index(inside.len() + 1)).map(|it| &it.key).or(first)
            }
            (0..=5, _) => changes.iter().rev().nth(dice.index(RECENT)).map(|it| &it.kv.key),
            (6..=7, _) => changes.get(dice.index(changes.len())).map(|it| &it.kv.key),
            _ => None,
        };
        let key = key.cloned().unwrap_or_else(|| (*dice.pick(&KEYS)).into());
        let last = keys.changes_of(key.as_bytes()).last().map(|place| changes[*place].kv.clone());
        self.kv = last.unwrap_or(KeyValue { key, ..KeyValue::default() });
    }

    fn message(&mut self, kind: &MessageDescriptor, depth: u64) -> DynamicMessage {
        let mut message = DynamicMessage::new(kind.clone());
        // Most options make a request invalid or hide its effect, so many messages have few of them.
        let density = *self.dice.pick(&[5, 20, 60]);
        let chosen: Vec<FieldDescriptor> = kind
            .oneofs()
            .filter_map(|oneof| {
                let any = self.dice.index(oneof.fields().len());
                let is_operation = kind.name() == "RequestOp";
                oneof.fields().nth(self.choice.filter(|_| is_operation).unwrap_or(any))
            })
            .collect();
        if kind.name() == "TxnRequest" && self.dice.percent(35) {
            return self.single_operation(message, depth);
        }
        for field in kind.fields() {
            let is_message = field.kind().as_message().is_some();
            let percent = match field.name() {
                _ if is_message && depth >= DEPTH_MAX => 0,
                _ if field.containing_oneof().is_some() => 99 * u64::from(chosen.contains(&field)),
                "key" | "name" | "user" | "role" | "ID" | "password" | "perm" | "memberID" => 98,
                "revision" if kind.name() == "CompactionRequest" => 98,
                "value" | "TTL" | "action" | "permType" | "result" | "target" => 80,
                "leader" | "rev" => 95,
                "lease" if kind.package_name() != "etcdserverpb" => 95,
                "range_end" => 55,
                "lease" => 30,
                "ignore_value" | "ignore_lease" | "hashedPassword" | "options" => density / 4,
                _ if is_message => 70,
                _ => density,
            };
            if self.dice.percent(percent) {
                message.set_field(&field, self.content(&field, depth));
            }
        }
        if kind.name() == "Compare" && self.dice.percent(90) {
            align_target(&mut message);
        }
        message
    }

    /// One refused operation hides the results of all others, so many transactions have only one.
    fn single_operation(&mut self, mut txn: DynamicMessage, depth: u64) -> DynamicMessage {
        let branch = *self.dice.pick(&["success", "success", "success", "failure"]);
        let field = txn.descriptor().get_field_by_name(branch).expect("a transaction has branches");
        txn.set_field(&field, Value::List(vec![self.value(&field, depth)]));
        txn
    }

    fn list(&mut self, field: &FieldDescriptor, depth: u64) -> Vec<Value> {
        if field.name() == "success" && depth == 0 && self.dice.percent(8) {
            return self.many_puts(field);
        }
        let count = 1 + self.dice.weighted(&[5, 3, if depth == 0 { 2 } else { 0 }]);
        let item = |_| {
            if self.dice.percent(60) {
                self.move_focus();
            }
            self.value(field, depth)
        };
        (0..count).map(item).collect()
    }

    /// Puts of distinct keys, of which some are prefixes of others. Single writes would not fill the store in time.
    fn many_puts(&mut self, field: &FieldDescriptor) -> Vec<Value> {
        use detcd_api::etcdserverpb::{PutRequest, RequestOp};
        let mut keys = vec![b"a".to_vec()];
        for place in 0..13 {
            keys.extend([0, b'a', 255].map(|last| [&keys[place][..], &[last]].concat()));
        }
        let (lease, share) =
            (self.lease() * i64::from(self.dice.percent(30)), self.dice.below(100));
        keys.retain(|_| self.dice.percent(share));
        let Kind::Message(kind) = field.kind() else { unreachable!("operations are messages") };
        let put = |key| {
            let op =
                RequestOp::from(PutRequest { lease, ..PutRequest::new(key, self.stored_value()) });
            let mut message = DynamicMessage::new(kind.clone());
            message.transcode_from(&op).expect("the types match");
            Value::Message(message)
        };
        keys.into_iter().map(put).collect()
    }

    fn value(&mut self, field: &FieldDescriptor, depth: u64) -> Value {
        match field.kind() {
            Kind::Message(kind) => Value::Message(self.message(&kind, depth + 1)),
            Kind::Enum(kind) => {
                // etcd does not document the result of a comparison with an unknown number.
                let may_be_unknown = field.parent_message().name() != "Compare";
                let numbers: Vec<i32> = kind.values().map(|value| value.number()).collect();
                let is_unknown = may_be_unknown && self.dice.percent(3);
                Value::EnumNumber(if is_unknown { 99 } else { *self.dice.pick(&numbers) })
            }
            Kind::Bool => Value::Bool(true),
            Kind::Bytes => Value::Bytes(Bytes::from(match field.name() {
                "value" => self.stored_value(),
                "name" => self.lock_name(),
                name => self.key(name, field.parent_message().name()),
            })),
            Kind::String => Value::String(self.text(field)),
            Kind::Int64 | Kind::Sint64 => Value::I64(self.number(field)),
            Kind::Uint64 => Value::U64(self.number(field).cast_unsigned()),
            other => unreachable!("no request has a field of the kind {other:?}"),
        }
    }

    fn stored_value(&mut self) -> Vec<u8> {
        let known = self.kv.value.as_bytes();
        match self.dice.weighted(&[30, 10, 57, 3]) {
            0 if known.len() < 10_000 => known.to_vec(),
            1 if known.len() < 100 => [known, &[0]].concat(),
            3 => (0..self.dice.between(200..=6_000)).map(|it| (it * it % 251) as u8).collect(),
            _ => self.dice.below(20).to_string().into(),
        }
    }

    fn key(&mut self, field: &str, message: &str) -> Vec<u8> {
        let is_end = field == "range_end";
        let share = if message.ends_with("RevokePermissionRequest") { 90 } else { 15 };
        if let Some((key, end, _)) = &self.grant.permission
            && self.dice.percent(share)
        {
            return if is_end { end } else { key }.as_bytes().to_vec();
        }
        let mut key = self.kv.key.as_bytes().to_vec();
        let weights = if is_end { [3, 15, 2, 35, 20, 25] } else { [76, 6, 6, 4, 6, 2] };
        match self.dice.weighted(&weights) {
            0 => {}
            1 => key.push(0),
            2 => key.truncate(key.len().div_ceil(2)),
            3 => {
                key.truncate(1 + self.dice.index(key.len()));
                key.last_mut().into_iter().for_each(|last| *last = last.wrapping_add(1));
            }
            4 => key = self.dice.pick(&KEYS).to_vec(),
            _ => key = vec![0],
        }
        key
    }

    /// Usually the name of the lock that the key in the focus waits for, if that key has a slash.
    fn lock_name(&mut self) -> Vec<u8> {
        let mut key = self.key("name", "");
        key.truncate(key.iter().rposition(|byte| *byte == b'/').unwrap_or(key.len()));
        key
    }

    fn lease(&mut self) -> i64 {
        let leases = &self.store.tables.leases;
        let any = leases.keys().nth(self.dice.index(leases.len())).copied();
        match self.dice.weighted(&[30, 55, 15]) {
            0 | 1 if self.lease.is_some() => self.lease.unwrap_or_default(),
            0 if self.kv.lease != 0 => self.kv.lease,
            0 | 1 => any.unwrap_or(1),
            _ => *self.dice.pick(&NUMBERS),
        }
    }

    fn number(&mut self, field: &FieldDescriptor) -> i64 {
        let (keys, kv) = (&self.store.keys, &self.kv);
        let near = *self.dice.pick(&[-1, 0, 0, 1]);
        match (field.parent_message().name(), field.name()) {
            ("LeaseGrantRequest", "ID") => *self.dice.pick(&[0, 0, 0, 1, 2, -1, i64::MAX]),
            (message, "ID") if message.starts_with("Lease") => self.lease(),
            (_, "lease") => self.lease(),
            (_, "memberID") => {
                self.store.tables.alarms.first().map_or(1, |(_, member)| member.cast_signed())
            }
            _ if self.dice.percent(8) => *self.dice.pick(&NUMBERS),
            (_, "TTL") => *self.dice.pick(&[1, 2, 3, 3_600, 3_600, 9_000_000_000]),
            (_, "version") => kv.version + near,
            (_, "limit" | "watch_id") => self.dice.between(1..=4).cast_signed(),
            (_, "rev") => kv.create_revision + near,
            (_, name) if name.ends_with("create_revision") => kv.create_revision + near,
            (_, name) if name.ends_with("mod_revision") => kv.mod_revision + near,
            (_, name) if name.ends_with("revision") => {
                let older = keys.revision() - self.dice.below(20).cast_signed();
                // A deletion is an edge in the history of a key, even if the key exists again.
                let mut deletions = keys.changes().iter().rev().filter(|it| it.kv.version == 0);
                let deleted = deletions.nth(self.dice.index(RECENT));
                let deleted = deleted.map_or(older, |change| change.kv.mod_revision);
                let edges = [keys.revision(), older, keys.compacted(), kv.mod_revision, deleted];
                self.dice.pick(&edges) + near
            }
            _ => *self.dice.pick(&NUMBERS),
        }
    }

    /// No text is a valid URL, so the members stay the same.
    fn text(&mut self, field: &FieldDescriptor) -> String {
        let message = field.parent_message();
        let is_new = message.name().ends_with("AddRequest") || message.name().contains("GrantRole");
        let (known, choices): (_, &[&str]) = match field.name() {
            "password" => {
                let user = self.grant.user.as_deref().filter(|_| message.name().contains("cate"));
                (user.and_then(|user| self.store.tables.accounts.password(user)), &PASSWORDS)
            }
            "hashedPassword" => (None, &["aGFzaA00", "no base64"]),
            "version" => (None, &["3.5", "3.6", "3.7.0", "x"]),
            name if name == "role" || message.name().starts_with("AuthRole") => {
                (self.grant.role.as_deref(), &ROLES)
            }
            _ => (self.grant.user.as_deref(), &USERS),
        };
        let known = known.filter(|_| self.dice.percent(if is_new { 25 } else { 85 }));
        known.unwrap_or_else(|| self.dice.pick::<&str>(choices)).to_owned()
    }
}

pub(super) fn inner_messages(message: &mut DynamicMessage) -> Vec<&mut DynamicMessage> {
    let values = message.fields_mut().flat_map(|(_, value)| match value {
        Value::List(values) => values.as_mut_slice(),
        value => std::slice::from_mut(value),
    });
    values.filter_map(Value::as_message_mut).collect()
}

/// Makes a comparison test the field for which it has an operand.
fn align_target(compare: &mut DynamicMessage) {
    let operands = ["version", "create_revision", "mod_revision", "value", "lease"];
    if let Some((target, _)) = (0..).zip(operands).find(|(_, it)| compare.has_field_by_name(it)) {
        compare.set_field_by_name("target", Value::EnumNumber(target));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use prost::Message;
    use sim_random::{Stream, Streams};

    use super::*;
    use crate::calls::methods::{self, METHODS};
    use crate::model::{Command, Requester};

    fn dice() -> Dice {
        Dice::new(Streams::new(1).source(Stream::Workload, "test"))
    }

    fn declared(kind: &MessageDescriptor, names: &mut BTreeSet<String>) {
        for field in kind.fields() {
            if names.insert(field.full_name().to_owned())
                && let Kind::Message(inner) = field.kind()
            {
                declared(&inner, names);
            }
        }
    }

    fn strike_off(message: &DynamicMessage, names: &mut BTreeSet<String>) {
        for (field, value) in message.fields() {
            names.remove(field.full_name());
            let values = value.as_list().unwrap_or(std::slice::from_ref(value));
            values.iter().filter_map(Value::as_message).for_each(|it| strike_off(it, names));
        }
    }

    #[test]
    fn every_field_of_every_method_is_drawn() {
        let (mut missing, mut dice) = (BTreeSet::new(), dice());
        METHODS.iter().for_each(|method| declared(&method.input(), &mut missing));
        assert!(missing.contains("v3electionpb.LeaderKey.lease"));
        for method in METHODS.iter().cycle().take(200 * METHODS.len()) {
            strike_off(&draw_request(method, &Store::default(), &mut dice), &mut missing);
        }
        assert_eq!(missing, BTreeSet::new());
    }

    #[test]
    fn requests_repeat_values_and_hit_existing_permissions() {
        let (mut store, mut dice) = (Store::default(), dice());
        let mut revoked = 0;
        let names = ["Put", "RoleAdd", "RoleGrantPermission", "RoleRevokePermission"];
        for method in names.into_iter().cycle().take(800) {
            let request = draw_request(methods::named(method), &store, &mut dice);
            let before = store.tables.accounts.revision;
            let request = request.encode_to_vec().into();
            store.apply(&Command { method, request, by: Requester::Cluster });
            revoked += u32::from(method == names[3] && store.tables.accounts.revision > before);
        }
        let changes = store.keys.changes().iter().enumerate();
        let repeats = changes.filter(|(place, change)| {
            store.keys.before(*place).is_some_and(|it| it.value == change.kv.value)
        });
        assert!(revoked >= 20, "{revoked} of 200 revocations hit a permission");
        assert!(repeats.count() >= 10);
    }
}
