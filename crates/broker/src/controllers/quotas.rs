//! Keeps the limits of the accounts current, and measures what principals use.

use std::sync::Arc;
use std::time::Duration;

use flotilla_config::QuotaKind;
use flotilla_protocol::scheduled_topic;
use tokio::time::sleep;

use crate::api::jobs::JobService;
use crate::api::scheduled::ScheduledSizes;
use crate::core::node::Node;
use crate::core::quotas::reports::Reports;
use crate::core::quotas::{billing, partitions, storage, update_limits};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
const SIZES_INTERVAL: Duration = Duration::from_secs(2);
/// This is longer, because each principal takes a pass over all topics.
const TOPIC_METRICS_INTERVAL: Duration = Duration::from_secs(15);

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>, jobs: Arc<JobService>) {
    let all = async {
        tokio::join!(
            follow_limits(&node),
            sample(&node),
            collect_sizes(&node, &jobs),
            report_topics(&node)
        )
    };
    node.stop.run_until_cancelled(all).await;
}

async fn follow_limits(node: &Node) {
    let mut state = node.watch_state();
    loop {
        let known = Arc::clone(node.state().quotas());
        update_limits(node);
        let changed = state.wait_for(|state| !Arc::ptr_eq(state.quotas(), &known));
        if changed.await.is_err() {
            return;
        }
    }
}

async fn sample(node: &Node) {
    loop {
        sleep(SAMPLE_INTERVAL).await;
        let authenticator = node.authenticator.as_ref();
        node.usage.accounts.sample(|principal| {
            authenticator.is_some_and(|authenticator| authenticator.has_lost_key(principal))
        });
    }
}

/// The nodes exchange sizes only while a quota needs them.
async fn collect_sizes(node: &Arc<Node>, jobs: &JobService) {
    let mut state = node.watch_state();
    let mut scheduled = ScheduledSizes::default();
    loop {
        let needed = state.wait_for(|state| storage::is_in_use(state));
        if needed.await.is_err() {
            return;
        }
        if node.state().topic_named(&scheduled_topic()).is_some() {
            let bytes = scheduled.measure(node, jobs).await;
            node.usage.storage.set_scheduled(bytes);
        }
        let reports = Reports::collect(node, None).await;
        node.usage.storage.update(&node.state(), reports.sizes);
        sleep(SIZES_INTERVAL).await;
    }
}

async fn report_topics(node: &Node) {
    loop {
        sleep(TOPIC_METRICS_INTERVAL).await;
        let state = node.state();
        let measured = node.usage.storage.measurement();
        let mut accounts = node.usage.accounts.all();
        accounts.retain(|account| account.is_metered());
        for account in accounts {
            let (principal, limits) = (account.principal(), account.limits());
            if limits.get(QuotaKind::Partitions).is_some() {
                let used = partitions::used_by(node, &state, principal);
                account.report_used(QuotaKind::Partitions, used);
            }
            if limits.get(QuotaKind::StoredBytes).is_some() {
                let used = billing::bill_of(node, &state, principal, &measured).used();
                account.report_used(QuotaKind::StoredBytes, used);
            }
            tokio::task::yield_now().await;
        }
    }
}
