//! The state of one histogram.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use metrics::{GaugeFn, HistogramFn};

/// Histogram bounds for durations, in seconds: from one fsync of a fast disk to a lost node.
const SECONDS: &[f64] = &[
    0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5,
    5.0, 10.0, 30.0,
];
/// Histogram bounds for sizes, in bytes.
const BYTES: &[f64] = &[
    256.0,
    1_024.0,
    4_096.0,
    16_384.0,
    65_536.0,
    262_144.0,
    1_048_576.0,
    4_194_304.0,
    16_777_216.0,
];

pub(super) struct Buckets {
    bounds: &'static [f64],
    /// One for each bound, and one for larger samples.
    counts: Box<[AtomicU64]>,
    /// The bits of an `f64`.
    sum: AtomicU64,
}

impl Buckets {
    pub(super) fn for_metric(name: &str) -> Self {
        let bounds = if name.ends_with("_bytes") {
            BYTES
        } else {
            SECONDS
        };
        Self {
            bounds,
            counts: (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect(),
            sum: AtomicU64::new(0),
        }
    }

    /// The upper bound of each bucket, and the number of samples between the previous bound and this one.
    pub(super) fn counts(&self) -> impl Iterator<Item = (String, u64)> {
        let bounds = self.bounds.iter().map(f64::to_string);
        let counts = self.counts.iter().map(|count| count.load(Relaxed));
        bounds.chain(["+Inf".to_owned()]).zip(counts)
    }

    pub(super) fn sum(&self) -> f64 {
        f64::from_bits(self.sum.load(Relaxed))
    }
}

impl HistogramFn for Buckets {
    fn record(&self, value: f64) {
        let index = self.bounds.partition_point(|bound| *bound < value);
        self.counts[index].fetch_add(1, Relaxed);
        GaugeFn::increment(&self.sum, value);
    }
}
