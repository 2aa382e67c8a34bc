//! Parses and compares server versions, and tells which features they have.

/// The etcd version that a server reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(u64, u64, u64);

impl Version {
    /// Later than every release, so all features are available.
    pub const NEWEST: Self = Self(u64::MAX, 0, 0);

    pub const fn new(major: u64, minor: u64, patch: u64) -> Self {
        Self(major, minor, patch)
    }

    /// Parses `3.5.1` and `3.5.1-rc.0`.
    pub fn parse(text: &str) -> Option<Self> {
        let release = text.split(['-', '+']).next()?;
        let mut numbers = release.split('.').map(|number| number.parse().ok());
        let version = Self(numbers.next()??, numbers.next()??, numbers.next()??);
        numbers.next().is_none().then_some(version)
    }

    pub fn has_range_stream(self) -> bool {
        self >= Self(3, 7, 0)
    }
}

#[cfg(test)]
mod tests {
    use super::Version;

    #[test]
    fn versions_are_ordered_by_their_numbers() {
        let parse = |text| Version::parse(text).expect("a version");
        assert!(parse("3.5.9") < parse("3.5.10") && parse("3.5.10") < parse("3.6.0-rc.1"));
        assert!(parse("3.7.1").has_range_stream() && !parse("3.6.9").has_range_stream());
        assert!(Version::NEWEST > parse("99.0.0"));
        assert_eq!(Version::parse("3.5"), None);
        assert_eq!(Version::parse("3.5.1.2"), None);
    }
}
