//! Remembers the valid signatures of certificates. A client presents the same certificate on each connection.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use sha2::{Digest, Sha256};

const SIGNATURES_MAX: usize = 4_096;

#[derive(Debug, Default)]
pub(crate) struct KnownSignatures(Mutex<BTreeSet<[u8; 32]>>);

impl KnownSignatures {
    /// Calls `verify` unless it has succeeded for the same `inputs`.
    pub(super) fn verifies(&self, inputs: [&[u8]; 3], verify: impl FnOnce() -> bool) -> bool {
        let mut hash = Sha256::new();
        for input in inputs {
            hash.update(input.len().to_le_bytes());
            hash.update(input);
        }
        let digest: [u8; 32] = hash.finalize().into();
        let known = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known().contains(&digest) {
            return true;
        }
        let is_valid = verify();
        if is_valid {
            let mut known = known();
            if known.len() == SIGNATURES_MAX {
                known.clear();
            }
            known.insert(digest);
        }
        is_valid
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_success_with_the_same_inputs_is_remembered_and_not_forever() {
        let (known, inputs) = (KnownSignatures::default(), [&b"ab"[..], b"c", b"d"]);
        let results =
            [false, false, true, false].map(|is_valid| known.verifies(inputs, || is_valid));
        assert_eq!(results, [false, false, true, true]);
        assert!(!known.verifies([b"a", b"bc", b"d"], || false));
        for other in 0..SIGNATURES_MAX {
            known.verifies([&other.to_le_bytes(), b"", b""], || true);
        }
        assert!(!known.verifies(inputs, || false));
    }
}
