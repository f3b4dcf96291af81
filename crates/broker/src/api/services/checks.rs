//! Background loop on the leaders of coordinators. It checks the instances that have asked for it, and replicates a result only
//! when it changes the health.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_net::OutboundClient;
use flotilla_raft::Coordinator;
use flotilla_state::groups::services::{ServiceCommand, Services};
use flotilla_types::ServiceType;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::check::Check;
use super::descriptions::read_error;
use super::instances::propose;
use crate::core::coordinators::coordinators_here;
use crate::core::node::Node;

const TICK: Duration = Duration::from_secs(1);
/// An instance is checked three times per lease, but at least this often.
const INTERVAL_MAX: Duration = Duration::from_secs(10);
/// A healthy instance becomes unhealthy if its check fails again after this time.
const SECOND_TRY_AFTER: Duration = Duration::from_millis(500);
const CHECKS_IN_FLIGHT_MAX: usize = 256;
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// One registration of an instance.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Checked {
    service: ServiceType,
    id: String,
    registered: u64,
}

struct Target {
    instance: Checked,
    url: String,
    interval: Duration,
    is_failing: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    DueAt(Instant),
    Running,
}

/// Runs until the node stops.
pub(crate) async fn run(node: Arc<Node>) {
    let Some(outbound) = &node.config.outbound else {
        return;
    };
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut turns: HashMap<Checked, Turn> = HashMap::new();
    let mut running = FuturesUnordered::new();
    loop {
        let now = tokio::select! {
            () = node.stop.cancelled() => return,
            Some((instance, due_at)) = running.next() => {
                turns.insert(instance, Turn::DueAt(due_at));
                continue;
            }
            now = ticks.tick() => now,
        };
        let mut known = std::mem::take(&mut turns);
        let mut due = Vec::new();
        for coordinator in coordinators_here(&node)
            .into_iter()
            .filter(Coordinator::is_leader)
        {
            for target in coordinator.look(|state| targets(state.services())) {
                let turn = known.remove(&target.instance).unwrap_or(Turn::DueAt(now));
                turns.insert(target.instance.clone(), turn);
                if turn <= Turn::DueAt(now) {
                    due.push((turn, target, coordinator.clone()));
                }
            }
        }
        due.sort_by_key(|(turn, ..)| *turn);
        for (_, target, coordinator) in due.into_iter().take(CHECKS_IN_FLIGHT_MAX - running.len()) {
            turns.insert(target.instance.clone(), Turn::Running);
            let node = &node;
            running.push(async move {
                check(node, &coordinator, outbound, &target).await;
                (target.instance, now + target.interval)
            });
        }
    }
}

fn targets(services: &Services) -> Vec<Target> {
    let instances = services
        .services()
        .flat_map(|(name, service)| service.instances.iter().map(move |one| (name, one)));
    let targets = instances.filter_map(|(name, (id, instance))| {
        Some(Target {
            url: instance.description.check.clone()?,
            instance: Checked {
                service: ServiceType::parse(name).ok()?,
                id: id.clone(),
                registered: instance.registered,
            },
            interval: Duration::from_millis((instance.lease_ms / 3).into()).min(INTERVAL_MAX),
            is_failing: instance.check_error.is_some(),
        })
    });
    targets.collect()
}

async fn check(node: &Node, coordinator: &Coordinator, outbound: &OutboundClient, target: &Target) {
    let Ok(check) = Check::parse(&target.url) else {
        return;
    };
    let mut result = check.run(outbound).await;
    if result.is_err() && !target.is_failing {
        sleep(SECOND_TRY_AFTER).await;
        result = check.run(outbound).await;
    }
    if result.is_err() == target.is_failing {
        return;
    }
    let error = read_error(
        result
            .err()
            .map(|error| format!("the check {} fails: {error}", target.url)),
    );
    let Checked {
        service,
        id,
        registered,
    } = target.instance.clone();
    tracing::info!(%service, instance = id, error, "the result of the check of an instance has changed");
    let command = ServiceCommand::Checked {
        id,
        registered,
        error,
    };
    // If it fails, the next check proposes it again.
    let _ = timeout(
        PROPOSE_TIMEOUT,
        propose(node, coordinator, &service, command),
    )
    .await;
}
