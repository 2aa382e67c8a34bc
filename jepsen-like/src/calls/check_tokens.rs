//! Checks that a token works until its TTL is over, and no longer.

use detcd_api::Error;

use super::check::revision_of_keys;
use super::{Call, Credential, Options, Recorded, Timeline};
use crate::history::Micros;

/// A member may notice the expiry of a token this much later.
const EXPIRY_MARGIN: Micros = 300_000;
/// etcd's default.
const DEFAULT_TTL: Micros = 300_000_000;
/// A member that waits longer than this for the entry of a token may give up, and refuse the token.
const WAIT_MIN: Micros = 500_000;

pub(super) fn check_age(
    timeline: &Timeline,
    recorded: &Recorded,
    call: &Call,
    options: &Options,
) -> Result<(), String> {
    let Some((token, ttl)) = call.credential.token().zip(options.token_ttl) else { return Ok(()) };
    let is_enabled = || {
        let moments = timeline.between(call.begin.local, call.end.committed);
        moments.iter().all(|it| it.tables.accounts.is_enabled)
    };
    let is_older = |age: Micros, since: Micros| call.begin.time > since + age + EXPIRY_MARGIN;
    let is_expired = || {
        if token.is_signed() {
            return options.has_true_clocks && is_older(2 * ttl, token.received.time);
        }
        // A restart makes a simple token new again.
        let is_used_by = |other: &Credential| other.token().is_some_and(|it| it.text == token.text);
        let mut others = recorded.calls.iter().filter(|it| !std::ptr::eq(*it, call));
        call.end.time < options.healthy.end
            && is_older(ttl, token.received.time)
            && !recorded.streams.iter().any(|stream| is_used_by(&stream.credential))
            && !others.any(|it| {
                it.begin.time <= call.end.time
                    && !is_older(ttl, it.end.time)
                    && is_used_by(&it.credential)
            })
    };
    if revision_of_keys(call).is_some() && is_expired() && is_enabled() {
        return Err("succeeds with an expired token".to_owned());
    }
    Ok(())
}

/// A member that lags must wait for a new simple token, and not refuse it.
pub(super) fn check_refusal(
    timeline: &Timeline,
    call: &Call,
    options: &Options,
) -> Result<(), String> {
    let (Some(token), Some(Err(status))) = (call.credential.token(), &call.answer) else {
        return Ok(());
    };
    let is_valid = || {
        let moments = timeline.between(token.requested.committed, call.end.committed);
        let (mut states, issued) =
            (moments.iter().map(|it| &it.tables.accounts), moments[0].tables.accounts.revision);
        states.all(|it| it.is_enabled && it.accepts_token(&token.user, issued))
    };
    // Half of the TTL leaves room for fast clocks.
    let expiry = token.requested.time + options.token_ttl.unwrap_or(DEFAULT_TTL) / 2;
    let is_wrong = Error::from_status(status) == Some(Error::InvalidAuthToken)
        && !token.is_signed()
        && call.method.parent_service().name() == "KV"
        && call.end.time < expiry.min(call.begin.time + WAIT_MIN)
        && !options.has_load_between(token.requested, call.end)
        && is_valid();
    if is_wrong { Err("is refused although its token is valid".to_owned()) } else { Ok(()) }
}
