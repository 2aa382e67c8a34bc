//! Identifies the running binary by its hash. The checked-out commit is not enough: the binary may be stale, built
//! elsewhere, or built from uncommitted changes.

use std::env;
use std::fs::File;
use std::io::{self, Read};

use sha2::{Digest, Sha256};

/// On Linux, this path names the running file even if another file replaced it.
const RUNNING: &str = "/proc/self/exe";
/// The length of the fingerprint in hexadecimal digits, which is enough to distinguish builds.
const DIGITS: usize = 16;
const CHUNK: usize = 1 << 20;

/// The first digits of the hash of the running executable. `None` if the file is unreadable.
pub(super) fn fingerprint() -> Option<String> {
    let running = File::open(RUNNING).or_else(|_| File::open(env::current_exe()?));
    hash(running.ok()?).ok()
}

fn hash(mut file: impl Read) -> io::Result<String> {
    let mut hasher = Sha256::new();
    let mut chunk = vec![0; CHUNK];
    loop {
        match file.read(&mut chunk)? {
            0 => break,
            count => hasher.update(&chunk[..count]),
        }
    }
    let digits: String = hasher.finalize().iter().map(|byte| format!("{byte:02x}")).collect();
    Ok(digits[..DIGITS].to_owned())
}

#[cfg(test)]
mod tests {
    use super::{DIGITS, fingerprint, hash};

    #[test]
    fn the_fingerprint_is_stable_and_depends_on_the_content() {
        let own = fingerprint().expect("the test binary is readable");
        assert_eq!(own.len(), DIGITS);
        assert_eq!(fingerprint(), Some(own.clone()));
        assert_eq!(hash(&b"abc"[..]).ok().as_deref(), Some("ba7816bf8f01cfea"));
        assert_ne!(hash(&b"abc"[..]).ok(), Some(own));
    }
}
