//! What a running step tells its user.

use serde::Serialize;

use crate::finding::Finding;

pub trait Observer: Send {
    fn note(&mut self, text: &str);
    fn findings(&mut self, findings: &[Finding]);
    fn progress(&mut self, progress: Progress);
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Progress {
    /// What this run has copied.
    pub records: u64,
    pub bytes: u64,
    /// The number of offsets in Kafka after those that are copied.
    pub lag: u64,
    /// Whether the last attempt has failed, so that the lag may be larger.
    #[serde(skip)]
    pub is_failing: bool,
}
