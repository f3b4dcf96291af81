//! Histograms that record nothing, in place of the crate `base2histogram`, which only openraft uses.
//!
//! openraft fills histograms for every group, even without its feature `runtime-stats`, the only way to read them. The
//! first histogram of the original crate builds tables for all its precisions, which take 27 MB of every node.
//!
//! This crate has only the items that openraft needs without that feature. It can go when the original builds its tables on
//! demand, or when openraft makes it optional.

use std::fmt;
use std::marker::PhantomData;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

/// All values are zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PercentileStats {
    pub samples: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

#[derive(Clone, Debug, Default)]
pub struct AsciiChart;

impl<T> Histogram<T> {
    pub const fn new() -> Self {
        Self(PhantomData)
    }

    #[inline]
    pub fn record(&mut self, _value: u64) {}

    #[inline]
    pub fn record_n(&mut self, _value: u64, _count: u64) {}

    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not recorded")
    }
}

impl AsciiChart {
    pub const fn new() -> Self {
        Self
    }

    #[must_use]
    pub fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }
}
