//! Keys and values that resemble the pods of a Kubernetes cluster.

use crate::dataset::{digits, hash};

/// `#` stands for a hexadecimal digit, `~` for a letter, and `^` for any byte.
const VALUE: &[u8] = include_bytes!("pod.txt");
const PODS_PER_NAMESPACE: u64 = 1_000;

/// Turns random bytes into a pod of the same length. Bytes beyond the template stay random.
pub(crate) fn shape_value(noise: &mut [u8]) {
    for (byte, pattern) in noise.iter_mut().zip(VALUE) {
        *byte = match pattern {
            b'#' => b"0123456789abcdef"[usize::from(*byte % 16)],
            b'~' => letter(*byte),
            b'^' => *byte,
            literal => *literal,
        };
    }
}

/// Appends `namespace/name`. The names sort like their numbers.
pub(crate) fn append_name(number: u64, key: &mut Vec<u8>) {
    key.extend(b"team-");
    key.extend(digits(number / PODS_PER_NAMESPACE));
    key.extend(b"/service-");
    key.extend(digits(number));
    key.push(b'-');
    key.extend(hash(number).to_le_bytes().map(letter));
}

fn letter(byte: u8) -> u8 {
    b'a' + byte % 26
}
