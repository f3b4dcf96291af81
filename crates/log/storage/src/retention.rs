//! Decides which runs share a file: those that are expected to be deleted at about the same time.

/// How long a group is expected to keep its entries. It is only a hint: if it is wrong, more data is rewritten.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    pub age_ms: Option<u64>,
    pub bytes: Option<u64>,
    pub is_compacted: bool,
}

/// Runs of one class share files. The number is stored, but only ever compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RunClass([u8; 4]);

impl RunClass {
    /// Limits that differ by a factor of two or more are in different classes. The default class is for groups without a hint.
    pub(crate) fn of(retention: Retention) -> Self {
        let magnitude =
            |limit: Option<u64>| limit.map_or(u8::MAX, |limit| limit.max(2).ilog2() as u8);
        let age = magnitude(retention.age_ms);
        let bytes = magnitude(retention.bytes);
        Self([age, bytes, u8::from(retention.is_compacted), 0])
    }

    /// Tiny runs are soon merged, so they are kept out of the files that stay.
    pub(crate) const fn for_tiny_runs(self) -> Self {
        let [age, bytes, is_compacted, _] = self.0;
        Self([age, bytes, is_compacted, 1])
    }

    pub(crate) const fn from_bytes(bytes: [u8; 4]) -> Self {
        Self(bytes)
    }

    pub(crate) const fn to_bytes(self) -> [u8; 4] {
        self.0
    }
}
