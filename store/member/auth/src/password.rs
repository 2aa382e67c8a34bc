//! Passwords are stored as bcrypt hashes in etcd's format.
//!
//! Hashing is slow on purpose, so it must not delay the applying of log entries. Passwords are hashed or checked before
//! the command is proposed.

use std::ops::RangeInclusive;

use bcrypt::{HashParts, Version};
use detcd_runtime::Runtime;

/// Allowed bcrypt costs. A cost of n means 2^n rounds.
pub const COSTS: RangeInclusive<u32> = 4..=31;
/// The bcrypt cost that is used if the configured one is outside [`COSTS`].
pub const COST_DEFAULT: u32 = 10;
/// Maximum length of a password. bcrypt would ignore any further bytes.
pub const PASSWORD_BYTES_MAX: usize = 72;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HashError {
    /// The password is longer than [`PASSWORD_BYTES_MAX`], so bcrypt would ignore its end.
    #[error("bcrypt: password length exceeds {PASSWORD_BYTES_MAX} bytes")]
    TooLong,
}

/// Hashes a password with a random salt.
pub async fn hash<R: Runtime>(password: String, cost: u32) -> Result<Vec<u8>, HashError> {
    if password.len() > PASSWORD_BYTES_MAX {
        return Err(HashError::TooLong);
    }
    let mut salt = [0; 16];
    salt[..8].copy_from_slice(&R::random_u64().to_le_bytes());
    salt[8..].copy_from_slice(&R::random_u64().to_le_bytes());
    let cost = if COSTS.contains(&cost) { cost } else { COST_DEFAULT };
    let hashed = R::blocking(move || bcrypt::hash_with_salt(password, cost, salt)).await;
    let hashed: HashParts = hashed.expect("cost and length were checked");
    Ok(hashed.format_for_version(Version::TwoA).into_bytes())
}

/// Returns false if the password is wrong or `hash` is not a valid bcrypt hash.
pub async fn verify<R: Runtime>(password: String, hash: Vec<u8>) -> bool {
    R::blocking(move || {
        let Ok(hash) = std::str::from_utf8(&hash) else { return false };
        bcrypt::verify(password, hash).unwrap_or(false)
    })
    .await
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;

    use super::*;

    #[tokio::test]
    async fn only_the_password_that_was_hashed_is_right() {
        let hash = hash::<TokioRuntime>("secret".to_owned(), 4).await.unwrap();
        assert!(hash.starts_with(b"$2a$04$"));
        assert!(verify::<TokioRuntime>("secret".to_owned(), hash.clone()).await);
        assert!(!verify::<TokioRuntime>("Secret".to_owned(), hash.clone()).await);
        assert!(!verify::<TokioRuntime>(String::new(), hash).await);
        for nothing in [&b""[..], b"\xff", b"$2a$04$short"] {
            assert!(!verify::<TokioRuntime>(String::new(), nothing.to_vec()).await);
        }
    }

    #[tokio::test]
    async fn a_password_longer_than_72_bytes_is_refused() {
        let longest = "x".repeat(PASSWORD_BYTES_MAX);
        assert!(hash::<TokioRuntime>(longest.clone(), 4).await.is_ok());
        let error = hash::<TokioRuntime>(longest + "x", 4).await.unwrap_err();
        assert_eq!(error.to_string(), "bcrypt: password length exceeds 72 bytes");
    }
}
