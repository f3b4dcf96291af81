//! The header that keeps a client from following an advertised address into another cluster.
//!
//! Names cannot do that: all clusters without settings have the same one, and all advertise 127.0.0.1:7400.

use std::num::NonZeroU64;

use tonic::codegen::http::HeaderMap;

const HEADER: &str = "flotilla-cluster-origin";

/// The random ID that a cluster gets at its first start. A response has that of its node, and a request the expected one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterOrigin(NonZeroU64);

impl ClusterOrigin {
    /// `None` for a cluster that has none yet.
    pub fn new(id: u64) -> Option<Self> {
        NonZeroU64::new(id).map(Self)
    }

    pub fn read(headers: &HeaderMap) -> Option<Self> {
        headers.get(HEADER)?.to_str().ok()?.parse().ok().map(Self)
    }

    pub fn write(self, headers: &mut HeaderMap) {
        headers.insert(HEADER, self.0.get().into());
    }
}
