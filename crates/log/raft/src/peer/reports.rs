//! What the nodes say about themselves in their probes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use flotilla_types::{NodeId, Timestamp};
use parking_lot::Mutex;
use tokio::time::Instant;

/// The size of a probe. It exceeds a jumbo frame, and distinguishes a probe from a ping with a time.
const PROBE_BYTES: usize = 10_000;
const LISTED_NODES_MAX: usize = 1_024;
/// Older reports are ignored.
const MEMORY: Duration = Duration::from_secs(3);

/// The body of a probe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerReport {
    /// The free disk space that the node can fill without refusing records.
    pub spare_bytes: u64,
    /// The time by which the node deletes old data, if it vouches for one.
    pub deletion_time: Option<Timestamp>,
    /// By how much its disk is slower than a healthy one.
    pub(crate) write_delay: Duration,
    /// The nodes that it reaches, and that reach it.
    pub(crate) reached: Vec<NodeId>,
}

#[derive(Default)]
pub(crate) struct Reports {
    received: Mutex<BTreeMap<NodeId, (PeerReport, Instant)>>,
    own_deletion_time: Mutex<Option<Timestamp>>,
    is_worse_off: AtomicBool,
}

impl PeerReport {
    pub(crate) fn encode(&self) -> Bytes {
        let listed = &self.reached[..self.reached.len().min(LISTED_NODES_MAX)];
        let mut body = BytesMut::with_capacity(PROBE_BYTES);
        body.put_u64(self.spare_bytes);
        body.put_u8(self.deletion_time.is_some().into());
        body.put_i64(self.deletion_time.map_or(0, Timestamp::as_millis));
        body.put_u64(self.write_delay.as_millis() as u64);
        body.put_u16(listed.len() as u16);
        for node in listed {
            body.put_u64(node.get());
        }
        body.resize(PROBE_BYTES, 0);
        body.freeze()
    }

    /// `None` for a ping that is no probe.
    fn decode(mut body: &[u8]) -> Option<Self> {
        if body.len() != PROBE_BYTES {
            return None;
        }
        let spare_bytes = body.get_u64();
        let has_time = body.get_u8() != 0;
        let time = Timestamp::from_millis(body.get_i64());
        let write_delay = Duration::from_millis(body.get_u64());
        let count = usize::from(body.get_u16()).min(LISTED_NODES_MAX);
        Some(Self {
            spare_bytes,
            deletion_time: has_time.then_some(time),
            write_delay,
            reached: (0..count).map(|_| NodeId::new(body.get_u64())).collect(),
        })
    }
}

impl Reports {
    /// Earlier releases send no probes, and treat them as pings.
    pub(super) fn on_ping(&self, peer: NodeId, body: &[u8]) {
        if let Some(report) = PeerReport::decode(body) {
            self.received.lock().insert(peer, (report, Instant::now()));
        }
    }

    pub(crate) fn recent(&self) -> BTreeMap<NodeId, PeerReport> {
        let mut received = self.received.lock();
        received.retain(|_, (_, at)| at.elapsed() < MEMORY);
        let received = received.iter();
        received
            .map(|(peer, (report, _))| (*peer, report.clone()))
            .collect()
    }

    pub(crate) fn own_deletion_time(&self) -> Option<Timestamp> {
        *self.own_deletion_time.lock()
    }

    pub(crate) fn set_own_deletion_time(&self, time: Option<Timestamp>) {
        *self.own_deletion_time.lock() = time;
    }

    /// Whether the others reach a node that this one does not reach. The clients of that node cannot use the leaders here.
    pub(crate) fn is_worse_off(&self) -> bool {
        self.is_worse_off.load(Ordering::Relaxed)
    }

    pub(crate) fn set_worse_off(&self, is_worse_off: bool) {
        self.is_worse_off.store(is_worse_off, Ordering::Relaxed);
    }
}

/// Whether at least half of the other reporting nodes reach this one.
pub(crate) fn is_reached_by_others(node: NodeId, reports: &BTreeMap<NodeId, PeerReport>) -> bool {
    let others = reports.iter().filter(|(peer, _)| **peer != node);
    let reaching = others
        .clone()
        .filter(|(_, report)| report.reached.contains(&node));
    let reaching = reaching.count();
    reaching > 0 && 2 * reaching >= others.count()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn probe(reached: &[NodeId]) -> Bytes {
        let reached = reached.to_vec();
        PeerReport {
            reached,
            ..PeerReport::default()
        }
        .encode()
    }

    #[tokio::test(start_paused = true)]
    async fn node_counts_as_reached_while_half_of_the_others_report_it() {
        let [two, three, four, five] = [2, 3, 4, 5].map(NodeId::new);
        let reports = Reports::default();
        reports.on_ping(two, &probe(&[two, three]));
        assert!(
            !is_reached_by_others(two, &reports.recent()),
            "its own word"
        );
        reports.on_ping(three, &probe(&[two, four]));
        reports.on_ping(four, &probe(&[three]));
        reports.on_ping(five, &0_i64.to_be_bytes());
        assert!(is_reached_by_others(two, &reports.recent()));
        reports.on_ping(five, &probe(&[]));
        assert!(!is_reached_by_others(two, &reports.recent()));
        assert!(is_reached_by_others(three, &reports.recent()));
        tokio::time::advance(MEMORY).await;
        assert!(!is_reached_by_others(three, &reports.recent()));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn reports_round_trip(spare_bytes: u64, time_ms: Option<i64>, reached: Vec<u64>) {
            let report = PeerReport {
                write_delay: Duration::from_millis(1_300),
                spare_bytes,
                deletion_time: time_ms.map(Timestamp::from_millis),
                reached: reached.into_iter().map(NodeId::new).collect(),
            };
            prop_assert_eq!(PeerReport::decode(&report.encode()), Some(report));
        }

        #[test]
        fn any_bytes_are_decoded_without_a_panic(byte: u8) {
            prop_assert!(PeerReport::decode(&[byte; PROBE_BYTES]).is_some());
        }
    }
}
