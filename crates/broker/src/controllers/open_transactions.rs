//! Ends the transactions that are open in partitions of this leader, although their coordinators have finished them.
//!
//! Coordinators send markers until they are stored, so this is rare: a batch must arrive after its partition has forgotten
//! the marker, or a recovery from a lost majority must lose one of the two sides. Without this check, such a transaction
//! would stop the readers of its partition for ever.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flotilla_raft::Partition;
use flotilla_state::transaction::{Marker, TransactionNumber, Verdict};
use futures::{StreamExt, stream};
use tokio::time::{sleep, timeout};

use super::retention::{STEP_TIMEOUT, led_partitions};
use crate::api::transactions::TransactionService;
use crate::core::node::Node;

/// A transaction is checked if it is open in two successive rounds. That needs no clock of another node.
const ROUND_INTERVAL: Duration = Duration::from_secs(5);
const CONCURRENT_CHECKS_MAX: usize = 16;

/// The partitions in which each transaction is open, with the marker that would abort it there.
type Open = BTreeMap<TransactionNumber, Vec<(Partition, Marker)>>;

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>, transactions: Arc<TransactionService>) {
    let checking = async {
        let mut before = BTreeSet::new();
        loop {
            sleep(ROUND_INTERVAL).await;
            let open = open_here(&node);
            let earlier = std::mem::replace(&mut before, open.keys().copied().collect());
            let mut checks = Vec::new();
            for (number, places) in open {
                if earlier.contains(&number) {
                    checks.push(check(&node, &transactions, number, places));
                }
            }
            let checks = stream::iter(checks).buffer_unordered(CONCURRENT_CHECKS_MAX);
            checks.collect::<()>().await;
        }
    };
    node.stop.run_until_cancelled(checking).await;
}

fn open_here(node: &Node) -> Open {
    let mut found = Open::new();
    for (_, partition, _) in led_partitions(node) {
        for (producer, open) in partition.open_transactions() {
            let abort = Marker {
                number: open.number,
                producer,
                epoch: open.epoch,
                verdict: Verdict::Abort,
            };
            let places = found.entry(open.number).or_default();
            places.push((partition.clone(), abort));
        }
    }
    found
}

/// What fails is repeated in the next round.
async fn check(
    node: &Node,
    transactions: &TransactionService,
    number: TransactionNumber,
    places: Vec<(Partition, Marker)>,
) {
    let asked = timeout(STEP_TIMEOUT, Box::pin(transactions.verdict_of(number))).await;
    let Ok(Ok(Some(verdict))) = asked else {
        return;
    };
    for (partition, abort) in places {
        let open = partition.open_transactions().remove(&abort.producer);
        // Usually the marker of the coordinator has arrived in the meantime.
        if open.is_none_or(|open| open.number != number) {
            continue;
        }
        let ending = partition.end_transaction(Marker { verdict, ..abort }, node.now());
        if let Ok(Ok(())) = timeout(STEP_TIMEOUT, ending).await {
            let group = partition.raft_group();
            tracing::info!(%group, %number, ?verdict, "ended a transaction whose marker had not arrived");
        }
    }
}
