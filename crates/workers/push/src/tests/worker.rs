//! A worker that does everything that workers can do wrong, until the faults end.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flotilla_local::{Demand, QueueCall};
use flotilla_protocol::v1;
use flotilla_protocol::v1::settlement::Action;
use flotilla_types::{PartitionIndex, WorkName};
use rand::RngExt;
use rand::rngs::SmallRng;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::cluster::{Cluster, TOPIC};
use super::history::{Event, LeaseId, Tenure};
use super::owners::Directory;
use super::services::QUEUE;
use super::timeline::wait_ms;

pub(super) const LEASE_MS: u64 = 1_000;
const RESPONSE_TIMEOUT_MS: u64 = 3_000;

pub(super) struct Worker {
    name: Arc<str>,
    cluster: Arc<Cluster>,
    directory: Directory,
    random: SmallRng,
    /// All leases that it has ever held.
    past: Vec<Held>,
}

#[derive(Clone)]
struct Held {
    lease: LeaseId,
    receipt: String,
    is_forged: bool,
}

impl Worker {
    pub(super) fn new(number: u32, cluster: Arc<Cluster>, directory: Directory) -> Self {
        Self {
            name: format!("worker-{number}").into(),
            random: cluster.timeline.random(("worker", number)),
            cluster,
            directory,
            past: Vec::new(),
        }
    }

    pub(super) async fn run(mut self) {
        loop {
            wait_ms(self.random.random_range(1..100)).await;
            let held = self.receive().await;
            self.past.extend(held.iter().cloned());
            if !held.is_empty() {
                self.work_on(held).await;
            }
            if !self.past.is_empty() && self.misbehaves(0.2) {
                self.send_wrong_receipt().await;
            }
        }
    }

    async fn receive(&mut self) -> Vec<Held> {
        let mut partitions = BTreeSet::new();
        if self.misbehaves(0.2) {
            let count = self.cluster.partition_count(TOPIC);
            partitions.insert(PartitionIndex::new(self.random.random_range(0..count)));
        }
        let demand = Demand {
            call_id: self.random.random(),
            worker: Arc::clone(&self.name),
            is_named: true,
            one_batch: false,
            messages_max: self.random.random_range(1..5),
            bytes_max: 1 << 20,
            partitions,
            wants_original: false,
            deadline: Instant::now() + Duration::from_millis(self.random.random_range(0..1_000)),
        };
        let (reply, response) = oneshot::channel();
        let Some(tenure) = self.send(QueueCall::Receive(demand, reply)) else {
            return Vec::new();
        };
        let Ok(Ok(Ok(response))) = timeout(self.patience(), response).await else {
            return Vec::new();
        };
        let held = response.messages.into_iter().map(|message| Held {
            lease: self.cluster.note(Event::Leased {
                message: (message.partition, message.offset),
                tenure,
                lease_ms: response.lease_ms,
            }),
            receipt: message.receipt,
            is_forged: false,
        });
        held.collect()
    }

    async fn work_on(&mut self, held: Vec<Held>) {
        if self.misbehaves(0.08) {
            // The worker vanishes with its leases.
            return;
        }
        while self.misbehaves(0.25) {
            wait_ms(self.random.random_range(1..LEASE_MS)).await;
            let renewals = held.iter().map(|held| (held.clone(), Action::Renew));
            self.settle(renewals.collect()).await;
        }
        let longest_ms = if self.misbehaves(0.2) {
            2 * LEASE_MS
        } else {
            LEASE_MS / 5
        };
        wait_ms(self.random.random_range(1..longest_ms)).await;
        let endings = held.into_iter().map(|held| (held, self.choose_ending()));
        let endings = endings.collect();
        self.settle(endings).await;
    }

    fn choose_ending(&mut self) -> Action {
        if self.misbehaves(0.25) {
            Action::Release
        } else if self.misbehaves(0.12) {
            Action::Reject
        } else if self.misbehaves(0.1) {
            Action::Defer
        } else {
            Action::Accept
        }
    }

    async fn send_wrong_receipt(&mut self) {
        let recent = self.past.len().saturating_sub(6)..self.past.len();
        let mut held = self.past[self.random.random_range(recent)].clone();
        if self.random.random_bool(0.3) {
            // These characters have the place of the message and the random number.
            let at = self.random.random_range(0..28);
            let is_a = held.receipt.as_bytes()[at] == b'A';
            held.receipt
                .replace_range(at..=at, if is_a { "B" } else { "A" });
            held.is_forged = true;
        }
        let actions = [
            Action::Accept,
            Action::Release,
            Action::Reject,
            Action::Renew,
        ];
        let action = actions[self.random.random_range(0..4)];
        self.settle(vec![(held, action)]).await;
    }

    /// Usually repeats the request if there is no response, and sometimes even if there is one.
    async fn settle(&mut self, settlements: Vec<(Held, Action)>) {
        loop {
            let has_response = self.settle_once(&settlements).await;
            if !self.misbehaves(if has_response { 0.1 } else { 0.9 }) {
                return;
            }
            wait_ms(self.random.random_range(1..150)).await;
        }
    }

    /// Returns whether there was a response.
    async fn settle_once(&mut self, settlements: &[(Held, Action)]) -> bool {
        let mut request = Vec::new();
        for (held, action) in settlements {
            let has_delay = *action == Action::Release && self.random.random_bool(0.6);
            request.push(v1::Settlement {
                receipt: held.receipt.clone(),
                action: (*action).into(),
                delay_ms: has_delay.then(|| self.random.random_range(0..3) * 400),
                reason: String::new(),
                abandoned: *action == Action::Release && !has_delay,
            });
        }
        let (reply, response) = oneshot::channel();
        let Some(tenure) = self.send(QueueCall::Settle(request, reply)) else {
            return false;
        };
        let sent = settlements.iter().map(|(held, action)| {
            self.cluster.note(Event::Sent {
                lease: held.lease,
                action: *action,
                tenure,
                is_forged: held.is_forged,
                outcome: None,
            })
        });
        let sent: Vec<_> = sent.collect();
        let Ok(Ok(Ok(response))) = timeout(self.patience(), response).await else {
            return false;
        };
        assert_eq!(response.outcomes.len(), sent.len());
        for (index, received) in sent.into_iter().zip(response.outcomes()) {
            if let (_, Event::Sent { outcome, .. }) =
                &mut self.cluster.state().history.events[index]
            {
                *outcome = Some(received);
            }
            self.cluster.note(Event::Responded(index));
        }
        true
    }

    /// Sends the call to any node that takes calls for the queue, even if it has lost the job.
    fn send(&mut self, call: QueueCall) -> Option<Tenure> {
        let queue = WorkName::parse(QUEUE).unwrap();
        let directory = self.directory.lock();
        let open = directory.iter();
        let open = open.filter_map(|(tenure, queues)| Some((*tenure, queues.sender(&queue)?)));
        let open: Vec<_> = open.collect();
        let (tenure, sender) = open.get(self.random.random_range(0..open.len().max(1)))?;
        sender.try_send(call).is_ok().then_some(*tenure)
    }

    /// How long it waits for a response.
    fn patience(&mut self) -> Duration {
        Duration::from_millis(if self.misbehaves(0.1) {
            self.random.random_range(1..50)
        } else {
            RESPONSE_TIMEOUT_MS
        })
    }

    fn misbehaves(&mut self, probability: f64) -> bool {
        self.cluster.timeline.has_faults() && self.random.random_bool(probability)
    }
}
