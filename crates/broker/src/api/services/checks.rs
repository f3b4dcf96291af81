//! Background loop on the leaders of coordinators. It checks the instances that have asked for it, and replicates a result only
//! when it differs from the last one.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_net::OutboundClient;
use flotilla_raft::Coordinator;
use flotilla_state::groups::services::{Instance, ServiceCommand, Services};
use flotilla_types::ServiceType;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::check::Check;
use super::descriptions::read_error;
use super::instances::propose;
use super::service::RegistryService;
use crate::api::groups::UNCHECKED;
use crate::core::coordinators::coordinators_here;
use crate::core::node::Node;

const TICK: Duration = Duration::from_secs(1);
/// A new instance starts a round early, but not sooner than this after the last one.
const TICK_MIN: Duration = Duration::from_millis(100);
/// An instance is checked three times per lease, but at least this often.
const INTERVAL_MAX: Duration = Duration::from_secs(10);
/// A healthy instance becomes unhealthy if its check fails again after this time.
const SECOND_TRY_AFTER: Duration = Duration::from_millis(500);
const CHECKS_IN_FLIGHT_MAX: usize = 256;
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The check of one instance. It stays the same if the instance repeats its registration, which some do instead of renewing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Checked {
    service: ServiceType,
    id: String,
    registration_id: String,
    url: String,
}

struct Target {
    instance: Checked,
    interval: Duration,
    /// The last result.
    error: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    DueAt(Instant),
    Running,
}

/// Runs until the node stops.
pub(crate) async fn run(registry: Arc<RegistryService>) {
    let node = &registry.node;
    let Some(outbound) = &node.config.outbound else {
        return;
    };
    let mut turns: HashMap<Checked, Turn> = HashMap::new();
    let mut running = FuturesUnordered::new();
    let (mut last_round, mut pause) = (Instant::now(), TICK);
    loop {
        tokio::select! {
            () = node.stop.cancelled() => return,
            Some((instance, due_at)) = running.next() => {
                turns.insert(instance, Turn::DueAt(due_at));
                continue;
            }
            () = registry.has_new_check.notified() => {
                pause = TICK_MIN;
                continue;
            }
            () = sleep_until(last_round + pause) => {}
        }
        let now = Instant::now();
        (last_round, pause) = (now, TICK);
        let mut known = std::mem::take(&mut turns);
        let mut due = Vec::new();
        for coordinator in coordinators_here(node)
            .into_iter()
            .filter(Coordinator::is_leader)
        {
            for target in coordinator.look(|state| targets(state.services())) {
                let is_unchecked = target.error.as_deref() == Some(UNCHECKED);
                let turn = match known.remove(&target.instance) {
                    Some(Turn::DueAt(at)) if is_unchecked => Turn::DueAt(at.min(now)),
                    turn => turn.unwrap_or(Turn::DueAt(now)),
                };
                turns.insert(target.instance.clone(), turn);
                if turn <= Turn::DueAt(now) {
                    due.push((turn, target, coordinator.clone()));
                }
            }
        }
        due.sort_by_key(|(turn, ..)| *turn);
        for (_, target, coordinator) in due.into_iter().take(CHECKS_IN_FLIGHT_MAX - running.len()) {
            turns.insert(target.instance.clone(), Turn::Running);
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
            instance: Checked {
                url: instance.description.check.clone()?,
                service: ServiceType::parse(name).ok()?,
                id: id.clone(),
                registration_id: instance.registration_id.clone(),
            },
            interval: Duration::from_millis((instance.lease_ms / 3).into())
                .clamp(TICK, INTERVAL_MAX),
            error: instance.check_error.clone(),
        })
    });
    targets.collect()
}

async fn check(node: &Node, coordinator: &Coordinator, outbound: &OutboundClient, target: &Target) {
    let Checked {
        service, id, url, ..
    } = &target.instance;
    let Ok(check) = Check::parse(url) else {
        return;
    };
    let mut result = check.run(outbound).await;
    if result.is_err() && target.error.is_none() {
        sleep(SECOND_TRY_AFTER).await;
        result = check.run(outbound).await;
    }
    let error = read_error(
        result
            .err()
            .map(|error| format!("the check {url} fails: {error}")),
    );
    let outdated = coordinator.look(|state| {
        let instance = target.instance.find(state.services())?;
        (instance.check_error != error).then_some(instance.registered)
    });
    let Some(registered) = outdated else { return };
    tracing::info!(%service, instance = id, error, "the result of the check of an instance has changed");
    let command = ServiceCommand::Checked {
        id: id.clone(),
        registered,
        error,
    };
    // If it fails, the next check proposes it again.
    let _ = timeout(
        PROPOSE_TIMEOUT,
        propose(node, coordinator, service, command),
    )
    .await;
}

impl Checked {
    /// The instance, if it still has this check.
    fn find<'a>(&self, services: &'a Services) -> Option<&'a Instance> {
        let instance = services
            .service(self.service.as_str())?
            .instances
            .get(&self.id)?;
        let is_same = instance.registration_id == self.registration_id
            && instance.description.check.as_ref() == Some(&self.url);
        is_same.then_some(instance)
    }
}
