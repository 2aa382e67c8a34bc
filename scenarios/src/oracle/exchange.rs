//! One request with its answer, and the ways in which a rule judges that answer.

use std::fmt::Debug;

use bytes::Bytes;
use detcd_api::Error;
use prost::Message;
use tonic::Status;

pub(crate) struct Exchange<'a> {
    pub(crate) method: &'a str,
    /// The user of the request's token or certificate.
    pub(crate) user: Option<&'a str>,
    pub(crate) request: &'a [u8],
    /// The messages of a stream follow each other, so decoding merges them.
    pub(crate) answer: &'a Result<Bytes, Status>,
    /// Whether a proxy may have answered from its cache.
    pub(crate) is_proxied: bool,
}

/// Why a rule ends early.
pub(super) enum End {
    /// The store has refused the request for a right reason.
    Refused,
    Wrong(String),
}

pub(super) type Step<T = ()> = Result<T, End>;

impl Exchange<'_> {
    pub(super) fn request<T: Message + Default>(&self) -> T {
        T::decode(self.request).expect("the request fits its method")
    }

    /// If any reason applies, the store must have refused the request with one of them. etcd does not document which.
    pub(super) fn refuse(&self, reasons: impl IntoIterator<Item = Option<Error>>) -> Step {
        let reasons: Vec<Error> = reasons.into_iter().flatten().collect();
        let Some(first) = reasons.first() else { return Ok(()) };
        Err(match self.answer {
            Err(status) if reasons.iter().any(|it| it.message() == status.message()) => {
                End::Refused
            }
            Err(status) => {
                End::Wrong(format!("fails with \"{}\" instead of \"{first}\"", status.message()))
            }
            Ok(_) => End::Wrong(format!("succeeds instead of \"{first}\"")),
        })
    }

    /// The store must have accepted the request.
    pub(super) fn response<T: Message + Default>(&self) -> Step<T> {
        let failed = |status: &Status| End::Wrong(format!("fails with \"{}\"", status.message()));
        let bytes = self.answer.as_ref().map_err(failed)?;
        T::decode(&bytes[..]).map_err(|error| End::Wrong(format!("has a bad response: {error}")))
    }
}

pub(super) fn when(applies: bool, reason: Error) -> Option<Error> {
    applies.then_some(reason)
}

pub(super) fn same<T: PartialEq + Debug>(name: &str, right: T, given: T) -> Step {
    if right == given {
        return Ok(());
    }
    Err(End::Wrong(format!("{name} should be {right:?}, is {given:?}")))
}
