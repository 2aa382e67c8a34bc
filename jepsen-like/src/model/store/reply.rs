//! The answers that the model predicts.

use std::fmt::Debug;

use detcd_api::Error;
use prost::Message;

/// Compares an encoded response with the right one, and describes the difference.
pub(crate) type Reply = Box<dyn Fn(&[u8]) -> Result<(), String>>;

/// If a request has several flaws, the store may name any of them. etcd does not document which.
pub(crate) type Answer<T = Reply> = Result<T, Vec<Error>>;

pub(super) fn refuse(reasons: impl IntoIterator<Item = Option<Error>>) -> Answer<()> {
    let reasons: Vec<Error> = reasons.into_iter().flatten().collect();
    if reasons.is_empty() { Ok(()) } else { Err(reasons) }
}

pub(super) fn when(applies: bool, reason: Error) -> Option<Error> {
    applies.then_some(reason)
}

pub(super) fn reply<T: Message + Default>(
    compare: impl Fn(T) -> Result<(), String> + 'static,
) -> Answer {
    Ok(Box::new(move |bytes| {
        compare(T::decode(bytes).map_err(|error| format!("the response is invalid: {error}"))?)
    }))
}

/// Accepts every response.
pub(super) fn any() -> Reply {
    Box::new(|_| Ok(()))
}

pub(super) fn same<T: PartialEq + Debug>(name: &str, right: &T, given: &T) -> Result<(), String> {
    if right == given { Ok(()) } else { Err(format!("{name} should be {right:?}, is {given:?}")) }
}

pub(super) fn sorted<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.sort();
    items
}
