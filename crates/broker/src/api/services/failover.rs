//! Background loop on the leaders of coordinators. It assigns the partitions of an inbox again when the health of its
//! instances changes.
//!
//! A service and the group of its inbox usually have different coordinators. The leader of the group reads the service from its
//! own replica. Without one, it reads the list that all callers of the node share, so the traffic between the nodes does not
//! depend on the number of services.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::v1;
use flotilla_raft::Coordinator;
use flotilla_types::{Generation, GroupId};
use futures::StreamExt;
use tokio::time::{Instant, sleep, timeout};

use super::service::RegistryService;
use crate::api::groups::{Standings, rebalance_inbox, registry_here, service_of_inbox_group};
use crate::core::coordinators::coordinators_here;
use crate::core::node::Node;

const TICK: Duration = Duration::from_millis(100);
/// Interval while this node leads no group of an inbox.
const IDLE_TICK: Duration = Duration::from_millis(250);
/// Timeout for the list, and for one assignment.
const STEP_TIMEOUT: Duration = Duration::from_secs(1);
/// Without any list for this long, partitions are assigned regardless of health, rather than to nobody.
const LIST_WAIT_MAX: Duration = Duration::from_secs(3);
const ASSIGNMENTS_IN_FLIGHT_MAX: usize = 32;

/// The input from which the partitions of a group were assigned.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Basis {
    membership_version: u64,
    generation: Generation,
    metadata_version: u64,
    /// Of the service.
    revision: Option<u64>,
}

/// The group of an inbox that has members, and whose coordinator this node leads.
struct Inbox {
    coordinator: Coordinator,
    group: GroupId,
    service: String,
    basis: Basis,
}

/// The groups that need no assignment while their basis stays the same.
#[derive(Default)]
struct Assigned(HashMap<GroupId, Basis>);

/// Runs until the node stops.
pub(crate) async fn run(registry: Arc<RegistryService>) {
    let both = async { tokio::join!(follow_replicas(&registry), follow_list(&registry)) };
    registry.node.stop.run_until_cancelled(both).await;
}

async fn follow_replicas(registry: &RegistryService) {
    let mut assigned = Assigned::default();
    loop {
        let mut due = Vec::new();
        let inboxes = led_inboxes(&registry.node);
        let pause = if inboxes.is_empty() { IDLE_TICK } else { TICK };
        assigned.keep_only(&inboxes);
        for inbox in inboxes {
            if let Some(replica) = registry_here(&registry.node, &inbox.service) {
                due.extend(replica.look(|state| {
                    let service = state.services().service(&inbox.service);
                    let inbox = assigned.due(inbox, service.map(|known| known.revision))?;
                    Some((inbox, service.map(Standings::of_stored).unwrap_or_default()))
                }));
            }
        }
        assigned.assign(registry, due).await;
        sleep(pause).await;
    }
}

async fn follow_list(registry: &RegistryService) {
    let node = &registry.node;
    let mut assigned = Assigned::default();
    let mut list: Option<Arc<[v1::Service]>> = None;
    let mut needed_since = Instant::now();
    loop {
        // Before the list, which must know every member that has joined.
        let mut inboxes = led_inboxes(node);
        inboxes.retain(|inbox| registry_here(node, &inbox.service).is_none());
        assigned.keep_only(&inboxes);
        if inboxes.is_empty() {
            sleep(IDLE_TICK).await;
            (list, needed_since) = (None, Instant::now());
            continue;
        }
        // The list paces this loop. Its last version stays in use while a coordinator has no leader.
        if let Ok(Ok((services, _))) = timeout(STEP_TIMEOUT, registry.list.next(node)).await {
            list = Some(services);
        }
        if list.is_none() && needed_since.elapsed() < LIST_WAIT_MAX {
            continue;
        }
        let services = list.as_deref().unwrap_or_default();
        let mut due = Vec::new();
        for inbox in inboxes {
            let found = services.binary_search_by(|one| one.r#type.cmp(&inbox.service));
            let service = found.ok().map(|position| &services[position]);
            if let Some(inbox) = assigned.due(inbox, service.map(|known| known.revision)) {
                due.push((inbox, service.map(Standings::of_listed).unwrap_or_default()));
            }
        }
        assigned.assign(registry, due).await;
    }
}

fn led_inboxes(node: &Node) -> Vec<Inbox> {
    let metadata_version = node.state().version();
    let mut inboxes = Vec::new();
    for coordinator in coordinators_here(node).iter().filter(|one| one.is_leader()) {
        coordinator.look(|state| {
            let populated = state
                .groups_in_use()
                .filter(|(_, group)| !group.members().is_empty());
            inboxes.extend(populated.filter_map(|(id, group)| {
                Some(Inbox {
                    service: service_of_inbox_group(id)?.to_owned(),
                    coordinator: coordinator.clone(),
                    group: id.clone(),
                    basis: Basis {
                        membership_version: group.membership_version(),
                        generation: group.generation(),
                        metadata_version,
                        revision: None,
                    },
                })
            }));
        });
    }
    inboxes
}

impl Assigned {
    fn keep_only(&mut self, inboxes: &[Inbox]) {
        let kept = inboxes
            .iter()
            .filter_map(|inbox| self.0.remove_entry(&inbox.group));
        self.0 = kept.collect();
    }

    /// The inbox, if it was not assigned for this revision of its service.
    fn due(&self, mut inbox: Inbox, revision: Option<u64>) -> Option<Inbox> {
        inbox.basis.revision = revision;
        (self.0.get(&inbox.group) != Some(&inbox.basis)).then_some(inbox)
    }

    /// A group whose assignment fails is due again in the next round.
    async fn assign(&mut self, registry: &RegistryService, due: Vec<(Inbox, Standings)>) {
        let assignments: Vec<_> = due
            .into_iter()
            .map(|(inbox, standings)| assign_one(registry, inbox, standings))
            .collect();
        let mut ended =
            futures::stream::iter(assignments).buffer_unordered(ASSIGNMENTS_IN_FLIGHT_MAX);
        while let Some(assigned) = ended.next().await {
            self.0.extend(assigned);
        }
    }
}

async fn assign_one(
    registry: &RegistryService,
    inbox: Inbox,
    standings: Standings,
) -> Option<(GroupId, Basis)> {
    let (node, sessions) = (&registry.node, &registry.sessions);
    let assigning = rebalance_inbox(node, sessions, &inbox.coordinator, &inbox.group, standings);
    let is_done = timeout(STEP_TIMEOUT, assigning).await.unwrap_or(false);
    is_done.then_some((inbox.group, inbox.basis))
}
