//! The relative frequencies with which clients send each type of request.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mix {
    pub put: u64,
    /// The weight of reads. They cover single keys and ranges, all options, and current and past
    /// revisions.
    pub range: u64,
    pub delete: u64,
    /// The weight of transactions with several keys, including nested transactions.
    pub txn: u64,
    pub cas: u64,
    pub compact: u64,
}

impl Mix {
    pub const MIXED: Self = Self { put: 35, range: 30, delete: 8, txn: 12, cas: 14, compact: 1 };
    pub const WRITES: Self = Self { put: 70, range: 10, delete: 8, txn: 6, cas: 6, compact: 0 };
    pub const READS: Self = Self { put: 25, range: 70, delete: 3, txn: 1, cas: 1, compact: 0 };
    pub const TRANSACTIONS: Self =
        Self { put: 10, range: 10, delete: 5, txn: 50, cas: 25, compact: 0 };
    /// A mix in which frequent compactions race with puts and deletions.
    pub const COMPACTIONS: Self =
        Self { put: 40, range: 25, delete: 15, txn: 8, cas: 4, compact: 8 };

    pub const NAMED: [(&'static str, Self); 5] = [
        ("mixed", Self::MIXED),
        ("writes", Self::WRITES),
        ("reads", Self::READS),
        ("transactions", Self::TRANSACTIONS),
        ("compactions", Self::COMPACTIONS),
    ];

    /// The weights with their names, always in the same order.
    pub fn weights(&self) -> [(&'static str, u64); 6] {
        [
            ("put", self.put),
            ("range", self.range),
            ("delete", self.delete),
            ("txn", self.txn),
            ("cas", self.cas),
            ("compact", self.compact),
        ]
    }

    /// Sets a weight; false for an unknown name.
    pub fn set(&mut self, name: &str, weight: u64) -> bool {
        let field = match name {
            "put" => &mut self.put,
            "range" => &mut self.range,
            "delete" => &mut self.delete,
            "txn" => &mut self.txn,
            "cas" => &mut self.cas,
            "compact" => &mut self.compact,
            _ => return false,
        };
        *field = weight;
        true
    }
}
