//! Converts messages to and from JSON like etcd's gateway.

mod cursor;
mod read;
mod scalar;
mod syntax;
mod write;

pub(super) use self::read::read;
pub(super) use self::write::write;
