//! The target of an SRV record.

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// `host:port`
    pub address: String,
    /// Whether the record belongs to a service with `-ssl` in its name.
    pub is_secure: bool,
    /// Lower numbers are preferred.
    pub priority: u16,
    /// The share of this server among those with the same priority.
    pub weight: u16,
}

impl Target {
    pub fn url(&self) -> String {
        let scheme = if self.is_secure { "https" } else { "http" };
        format!("{scheme}://{}", self.address)
    }
}

/// Sorts by priority, and then randomly by weight (RFC 2782).
pub(crate) fn sort(targets: &mut [Target]) {
    targets.sort_by_cached_key(|target| {
        // Weighted shuffle: with sort keys drawn from Exp(weight), the chance to come first is proportional to weight.
        let delay = rand::random::<f64>().ln().abs() / f64::from(target.weight.max(1));
        // `f64` is not `Ord`, but the bit patterns of positive floats sort in the same order as their values.
        (target.priority, target.weight == 0, delay.to_bits())
    });
}
