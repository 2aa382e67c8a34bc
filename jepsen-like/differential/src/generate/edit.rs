//! Adapts drawn requests to a comparison of two servers.

use jepsen_like::calls::{edit_messages, methods};
use jepsen_like::dice::Dice;
use jepsen_like::model::Command;
use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, ReflectMessage, Value};

use crate::auth::{ROOT, ROOT_PASSWORDS};
use crate::symbol::Symbol;

/// The id of the only member. etcd and detcd derive the same id, because they advertise the same peer URL.
const MEMBER: u64 = 0x8e9e_05c5_2164_694d;
/// The model of one program stays below this revision.
const REVISION_MAX: i64 = 1_000;
/// Lengths of lists around 128, which is etcd's default limit for the operations of a transaction.
const LENGTHS: [usize; 3] = [127, 128, 129];

fn edit(command: Command, mut change: impl FnMut(&mut DynamicMessage)) -> Command {
    let kind = methods::named(command.method).input();
    let mut request = DynamicMessage::decode(kind, command.request).expect("it was drawn");
    edit_messages(&mut request, &mut change);
    Command { request: request.encode_to_vec().into(), ..command }
}

pub(super) fn prepare(command: Command, dice: &mut Dice) -> Command {
    // Only a request with several flaws shows the order of a server's checks.
    let percent = *dice.pick(&[0, 0, 0, 5, 15, 40]);
    edit(command, |message| {
        for field in message.descriptor().fields() {
            // Setting another member of a oneof would discard the drawn operation.
            let is_drawn = field.containing_oneof().is_none() || message.has_field(&field);
            if is_drawn && dice.percent(percent) {
                make_extreme(message, &field, dice);
            }
        }
        let is_root = message.get_field_by_name("name").is_some_and(|it| it.as_str() == Some(ROOT));
        match message.descriptor().name() {
            // The servers would choose different ids.
            "LeaseGrantRequest" if !message.has_field_by_name("ID") => {
                message.set_field_by_name("ID", Value::I64(dice.between(3..=9).cast_signed()));
            }
            // An undefined action crashes etcd, and only etcd stores an alarm of an undefined type.
            "AlarmRequest" => {
                for name in ["action", "alarm"] {
                    message.set_field_by_name(name, Value::EnumNumber(*dice.pick(&[0, 1, 2])));
                }
                message.set_field_by_name("memberID", Value::U64(*dice.pick(&[0, 1, MEMBER])));
            }
            // The comparison would mistake this watcher's responses for progress notifications.
            "WatchCreateRequest"
                if message
                    .get_field_by_name("watch_id")
                    .is_some_and(|it| *it == Value::I64(-1)) =>
            {
                message.clear_field_by_name("watch_id");
            }
            // `auth::tidy` must be able to log in.
            "AuthUserAddRequest" | "AuthUserChangePasswordRequest" if is_root => {
                message.clear();
                message.set_field_by_name("name", Value::String(ROOT.into()));
                let password = dice.pick(&ROOT_PASSWORDS).to_string();
                message.set_field_by_name("password", Value::String(password));
            }
            _ => {}
        }
    })
}

/// The comparison needs no model, so it also sends values that the generator avoids.
fn make_extreme(message: &mut DynamicMessage, field: &FieldDescriptor, dice: &mut Dice) {
    match message.get_field_mut(field) {
        Value::List(items) if dice.percent(10) => {
            *items = items.iter().cycle().take(*dice.pick(&LENGTHS)).cloned().collect();
        }
        Value::Bytes(bytes) => *bytes = vec![b'l'; *dice.pick(&[0, 1, 5_000])].into(),
        Value::EnumNumber(number) => *number = *dice.pick(&[-1, 5, i32::MAX, i32::MIN]),
        Value::I64(number) => *number = *dice.pick(&[-1, 1, i64::MAX, i64::MIN]),
        Value::Bool(flag) => *flag = true,
        _ if dice.percent(10) => message.clear_field(field),
        _ => {}
    }
}

/// Whether a transaction has a put after a deletion with an open end. etcd accepts it even if the deleted range has the
/// key, and may then crash at once or after a compaction.
pub(super) fn puts_after_open_deletion(command: &Command) -> bool {
    let (mut has_deleted, mut puts) = (false, false);
    edit(command.clone(), |message| {
        let end = message.get_field_by_name("range_end").and_then(|it| it.as_bytes().cloned());
        match message.descriptor().name() {
            "DeleteRangeRequest" => has_deleted |= end.is_some_and(|it| *it == [0]),
            "PutRequest" => puts |= has_deleted,
            _ => {}
        }
    });
    puts
}

/// Replaces the model's revisions with placeholders, because a server has the history of earlier programs.
pub(super) fn relative_to(current: i64, command: Command) -> Command {
    edit(command, |message| {
        for (field, value) in message.fields_mut() {
            if let Value::I64(revision @ 2..REVISION_MAX) = value
                && field.name().ends_with("revision")
            {
                *revision = Symbol::Current(*revision - current).number();
            }
        }
    })
}
