//! The limit on the rate of attempts after an outage, as it is stored. The numbers of fields are permanent.

use minicbor::{Decode, Encode};

/// A successor continues the limit with these values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(array)]
pub(crate) struct CatchUp {
    /// Number of attempts that the endpoint is used to, in 1,000 seconds.
    #[n(0)]
    pub(crate) usual_rate: u64,
    /// End of the limit, in milliseconds since 1970.
    #[n(1)]
    pub(crate) until_ms: i64,
}

impl CatchUp {
    /// Whether the difference matters to a successor.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let is_near = |one: i64, other: i64, tolerance: i64| (one - other).abs() <= tolerance;
        let rate = self.usual_rate.cast_signed();
        is_near(rate, other.usual_rate.cast_signed(), rate / 10)
            && is_near(self.until_ms, other.until_ms, 1_000)
    }
}
