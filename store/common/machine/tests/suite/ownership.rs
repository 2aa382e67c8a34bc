//! Tests that the machine and its rows do not keep the buffers of requests in memory.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use detcd_machine::{
    AuthCommand, Change, Command, DeleteRange, KeyValue, LeaseCommand, LeaseGrant, Machine,
    Permission, PermissionKind, Put, Row, Txn, TxnOp,
};

use crate::support::Store;

/// The buffer of a request, which is far larger than the keys and values in it.
struct Buffer {
    bytes: Bytes,
    /// A weak reference, which shows whether anything still keeps the buffer alive.
    owner: Weak<Vec<u8>>,
}

struct Owner(Arc<Vec<u8>>);

impl AsRef<[u8]> for Owner {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Buffer {
    fn new() -> Self {
        let content = Arc::new(vec![b'x'; 8192]);
        let owner = Arc::downgrade(&content);
        Self { bytes: Bytes::from_owner(Owner(content)), owner }
    }

    /// The first `length` bytes of the buffer, without a copy.
    fn cut(&self, length: usize) -> Bytes {
        self.bytes.slice(..length)
    }
}

/// The size in bytes of the memory that a row's key and value share.
fn held_bytes(kv: Arc<KeyValue>) -> usize {
    let KeyValue { key, value, .. } = Arc::into_inner(kv).expect("nobody else has the row");
    assert_eq!(value.as_ptr(), key.as_ptr_range().end, "key and value are neighbours");
    drop(value);
    key.try_into_mut().expect("nobody else has the memory").capacity()
}

fn put(buffer: &Buffer, key_length: usize) -> Put {
    Put { key: buffer.cut(key_length), value: buffer.cut(100), ..Put::default() }
}

#[test]
fn applied_commands_do_not_keep_the_request_buffer_alive() {
    let buffer = Buffer::new();
    let lease = LeaseCommand::Grant(LeaseGrant { id: 7, ttl: 60 });
    let role = || "role".to_owned();
    let permission =
        Permission { kind: PermissionKind::Read, key: buffer.cut(1), range_end: buffer.cut(2) };
    let user = AuthCommand::UserAdd {
        user: "user".to_owned(),
        password: buffer.cut(60),
        no_password: false,
    };
    let puts = (1..100).map(|length| TxnOp::Put(put(&buffer, length)));
    let commands = [
        Command::Lease(lease),
        Command::Put(Put { lease: 7, ..put(&buffer, 1) }),
        Command::Put(Put { ignore_value: true, value: Bytes::new(), ..put(&buffer, 1) }),
        Command::Txn(Txn { success: puts.collect(), ..Txn::default() }),
        Command::DeleteRange(DeleteRange { key: buffer.cut(50), ..DeleteRange::default() }),
        Command::Auth(user),
        Command::Auth(AuthCommand::RoleAdd { role: role() }),
        Command::Auth(AuthCommand::RoleGrantPermission {
            role: role(),
            permission: Some(permission),
        }),
    ];
    let (mut machine, mut store) = (Machine::new(), Store::default());
    let applied = commands.each_ref().map(|command| store.apply(&mut machine, command));
    assert!(applied.iter().all(|applied| applied.outcome.is_ok()), "{applied:?}");
    drop(commands);
    let Buffer { bytes, owner } = buffer;
    drop(bytes);
    assert_eq!(applied.iter().map(|applied| applied.events.len()).sum::<usize>(), 1 + 1 + 99 + 1);
    assert!(owner.upgrade().is_none(), "something refers to the request's buffer");
}

#[test]
fn a_row_keeps_exactly_its_key_and_value_alive() {
    let buffer = Buffer::new();
    let (mut machine, command) = (Machine::new(), Command::Put(put(&buffer, 10)));
    let changes = Store::default().apply(&mut machine, &command).changes;
    let Some(Change::Put { row, .. }) = changes.into_iter().next() else {
        panic!("a put stores a row");
    };
    let decoded = Row::decode(&row.encode()).expect("freshly encoded bytes decode");
    for row in [row, decoded] {
        let Row::Value(kv) = row else { panic!("a put stores a value") };
        assert_eq!(held_bytes(kv), 10 + 100);
    }
}
