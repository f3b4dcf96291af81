//! Warns before the state of the cluster reaches a fixed limit. Only leaders report, so each warning appears once.

mod limit;
mod measure;
mod usage;

use std::sync::Arc;
use std::time::Duration;

use flotilla_net::Conditions;
use metrics::{describe_gauge, gauge};
use tokio::time::sleep;

use self::measure::measure;
use self::usage::Usages;
use crate::api::Api;

const INTERVAL: Duration = Duration::from_secs(5);
const CONDITION: &str = "near-limit";
const USAGE: &str = "flotilla_limit_usage_ratio";

/// Runs until the node stops.
pub(crate) async fn run(api: Arc<Api>) {
    describe_gauge!(
        USAGE,
        "Highest used share of a limit, in the metadata and the coordinators that this node leads"
    );
    let mut earlier = Usages::default();
    while api
        .node
        .stop
        .run_until_cancelled(sleep(INTERVAL))
        .await
        .is_some()
    {
        let current = measure(&api);
        report(api.node.raft.conditions(), &earlier, &current);
        earlier = current;
    }
}

fn report(conditions: &Conditions, earlier: &Usages, current: &Usages) {
    for name in earlier
        .0
        .keys()
        .filter(|name| !current.0.contains_key(*name))
    {
        gauge!(USAGE, "limit" => *name).set(0.0);
        conditions.clear(CONDITION, name);
    }
    for (name, usage) in &current.0 {
        gauge!(USAGE, "limit" => *name).set(usage.ratio);
        match &usage.warning {
            Some(warning) => conditions.raise(CONDITION, name, warning.clone()),
            None => conditions.clear(CONDITION, name),
        }
    }
}
