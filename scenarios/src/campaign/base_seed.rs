//! Derives seeds from a name, such as a commit hash.

/// The first seed of a campaign: `name` itself if it is a number, otherwise a hash of `name`.
///
/// With the commit as the name, each commit tests different seeds, and the same commit tests the same seeds on every
/// machine.
pub fn base_seed(name: &str) -> u64 {
    if let Ok(number) = name.parse() {
        return number;
    }
    // Uses FNV-1a, because the standard library's hash may change between Rust releases.
    let hash = name.bytes().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    // Keeps 40 bits, so that the seed is short enough to read aloud and counting up from it cannot overflow.
    (hash ^ (hash >> 32)) & 0xff_ffff_ffff
}

#[cfg(test)]
mod tests {
    use super::base_seed;

    #[test]
    fn the_base_seed_of_a_name_is_stable() {
        assert_eq!(base_seed("12"), 12);
        assert_eq!(base_seed(""), 0xe4_4fd0_bfc1);
        assert_ne!(base_seed("9f1783e"), base_seed("9f1783f"));
        assert!(base_seed("9f1783e") < 1 << 40);
    }
}
