//! Parses JWT claims as etcd does. etcd reads every JSON number as a float, so `4`, `4.0` and `4.5` all mean revision
//! 4.

use serde::Deserialize;
use serde_json::{Map, Value};

/// The claims that name the user and limit the validity of a token.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(try_from = "Map<String, Value>")]
pub(super) struct Claims {
    pub(super) username: String,
    pub(super) revision: u64,
    /// Unix time in seconds at which the token expires.
    expires_at: Option<f64>,
    /// Unix time in seconds before which the token is not valid yet.
    not_before: Option<f64>,
}

#[derive(Debug, PartialEq, thiserror::Error)]
#[error("claim {0:?} is missing or has the wrong type")]
pub(super) struct InvalidClaim(&'static str);

impl TryFrom<Map<String, Value>> for Claims {
    type Error = InvalidClaim;

    fn try_from(claims: Map<String, Value>) -> Result<Self, InvalidClaim> {
        let username = claims.get("username").and_then(Value::as_str);
        let revision = claims.get("revision").and_then(Value::as_f64);
        Ok(Self {
            username: username.ok_or(InvalidClaim("username"))?.to_owned(),
            revision: whole(revision.ok_or(InvalidClaim("revision"))?),
            expires_at: time(&claims, "exp")?,
            not_before: time(&claims, "nbf")?,
        })
    }
}

impl Claims {
    /// Whether the token is valid at `now`, a Unix time in seconds.
    pub(super) fn is_valid_at(&self, now: u64) -> bool {
        self.expires_at.is_none_or(|end| now < whole(end))
            && self.not_before.is_none_or(|start| now >= whole(start))
    }
}

/// Reads a timestamp claim (`exp` or `nbf`). As in etcd's JWT library, 0 counts as absent.
fn time(claims: &Map<String, Value>, name: &'static str) -> Result<Option<f64>, InvalidClaim> {
    let Some(value) = claims.get(name) else { return Ok(None) };
    let seconds = value.as_f64().ok_or(InvalidClaim(name))?;
    Ok((seconds != 0.0).then_some(seconds))
}

/// Drops the fraction of a number. A negative number becomes 0.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates on purpose"
)]
fn whole(number: f64) -> u64 {
    number as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(json: &str) -> Option<Claims> {
        serde_json::from_str(json).ok()
    }

    fn claims(rest: &str) -> Option<Claims> {
        parse(&format!(r#"{{"username":"alice","revision":4{rest}}}"#))
    }

    #[test]
    fn a_revision_may_have_a_fraction() {
        for (revision, expected) in [("4", 4), ("4.0", 4), ("4.5", 4), ("4e0", 4), ("-1", 0)] {
            let claims =
                parse(&format!(r#"{{"username":"alice","revision":{revision}}}"#)).unwrap();
            assert_eq!((claims.username.as_str(), claims.revision), ("alice", expected));
        }
    }

    #[test]
    fn times_may_have_a_fraction_which_does_not_count() {
        for end in ["100", "100.0", "100.9", "1e2"] {
            let claims = claims(&format!(r#","exp":{end}"#)).unwrap();
            assert_eq!([99, 100].map(|now| claims.is_valid_at(now)), [true, false], "{end}");
        }
        let claims = claims(r#","nbf":100.9"#).unwrap();
        assert_eq!([99, 100].map(|now| claims.is_valid_at(now)), [false, true]);
    }

    #[test]
    fn a_token_without_times_is_always_valid() {
        for rest in ["", r#","exp":0"#, r#","exp":0.0,"nbf":0"#, r#","iat":"yesterday","aud":7"#] {
            assert!(claims(rest).unwrap().is_valid_at(u64::MAX), "{rest}");
        }
        assert!(!claims(r#","exp":-5"#).unwrap().is_valid_at(0));
    }

    #[test]
    fn claims_of_another_type_are_refused() {
        for rest in [r#","exp":"100""#, r#","exp":null"#, r#","nbf":[1]"#, r#","revision":"4""#] {
            assert_eq!(claims(rest), None, "{rest}");
        }
        for json in
            [r#"{"username":"alice"}"#, r#"{"revision":4}"#, r#"{"username":1,"revision":4}"#]
        {
            assert_eq!(parse(json), None, "{json}");
        }
    }
}
