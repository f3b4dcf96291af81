//! Replaces the histograms of openraft. Only its feature `runtime-stats` reads them, and this crate does not have it.

use std::marker::PhantomData;

use base2histogram::PercentileStats;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Histogram<T = ()>(PhantomData<T>);

pub struct AsciiChart;

impl Histogram {
    pub fn new() -> Self {
        Self(PhantomData)
    }

    pub fn record(&mut self, _value: u64) {}

    pub fn record_n(&mut self, _value: u64, _count: u64) {}

    pub fn percentile_stats(&self) -> PercentileStats {
        base2histogram::Histogram::<()>::new().percentile_stats()
    }
}

impl AsciiChart {
    pub fn new() -> Self {
        Self
    }

    pub fn add(self, _name: &str, _histogram: Histogram) -> Self {
        self
    }
}
