//! The instances of one service that can be called, and the choice among them.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flotilla_client::{Client, ServiceInstance, ServiceQuery, endpoint};
use flotilla_types::ErrorChain;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use tonic::transport::Channel;

use super::breaker::{Admission, Breaker};
use super::{Balancing, CallOptions};
use crate::{InstanceId, ServiceType};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const WATCH_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The members, or why there is no list. `None` until the registry has responded.
type Members = Option<Result<Vec<Arc<Member>>, String>>;

pub(super) struct Pool {
    pub(super) service: ServiceType,
    pub(super) options: CallOptions,
    members: watch::Receiver<Members>,
    /// The number of choices so far. Its lock makes the choice and its admission one step.
    turns: Mutex<usize>,
    _watcher: Option<AbortOnDropHandle<()>>,
}

pub(super) struct Member {
    pub(super) id: InstanceId,
    pub(super) channel: Channel,
    pub(super) address: String,
    in_flight: AtomicUsize,
    breaker: Mutex<Breaker>,
}

/// One attempt in progress.
pub(super) struct Chosen {
    pub(super) member: Arc<Member>,
    admission: Admission,
}

impl Pool {
    pub(super) fn new(cluster: Option<Client>, service: ServiceType, options: CallOptions) -> Self {
        let unknown = cluster
            .is_none()
            .then(|| Err("no cluster is configured".to_owned()));
        let (sender, members) = watch::channel(unknown);
        let query = ServiceQuery {
            service: Some(service.clone()),
            version_range: options.version_range.clone(),
        };
        let watcher = cluster
            .map(|cluster| AbortOnDropHandle::new(tokio::spawn(follow(cluster, query, sender))));
        Self {
            service,
            options,
            members,
            turns: Mutex::new(0),
            _watcher: watcher,
        }
    }

    /// Chooses among the instances that `is_wanted` accepts.
    pub(super) async fn choose(
        &self,
        is_wanted: impl Fn(&InstanceId) -> bool,
    ) -> Result<Chosen, Status> {
        let unavailable =
            |why: &str| Status::unavailable(format!("cannot call service {}: {why}", self.service));
        let mut members = self.members.clone();
        let members = members
            .wait_for(Option::is_some)
            .await
            .map_err(|_| unavailable("the process is stopping"))?;
        let members = match members.as_ref().expect("invariant: this was awaited") {
            Ok(members) => members,
            Err(why) => return Err(unavailable(why)),
        };
        let (mut turns, now) = (self.turns.lock(), Instant::now());
        *turns = turns.wrapping_add(1);
        let mut wanted: Vec<_> = members
            .iter()
            .filter(|member| is_wanted(&member.id))
            .collect();
        if wanted.is_empty() {
            return Err(unavailable(
                "it has no matching instance that is healthy and has a gRPC port",
            ));
        }
        wanted.retain(|member| member.breaker.lock().would_admit(self.options.breaker, now));
        let first = *turns % wanted.len().max(1);
        wanted.rotate_left(first);
        let member = match self.options.balancing {
            Balancing::RoundRobin => wanted.first(),
            Balancing::LeastInFlight => wanted
                .iter()
                .min_by_key(|member| member.in_flight.load(Ordering::Relaxed)),
        };
        let member = Arc::clone(
            member.ok_or_else(|| unavailable("the circuit breakers of its instances are open"))?,
        );
        member.in_flight.fetch_add(1, Ordering::Relaxed);
        let admission = member.breaker.lock().admit(now);
        Ok(Chosen { member, admission })
    }

    pub(super) fn on_outcome(&self, chosen: &Chosen, has_failed: bool) {
        let mut breaker = chosen.member.breaker.lock();
        let is_open = |breaker: &Breaker| matches!(breaker, Breaker::Open { .. });
        let was_open = is_open(&breaker);
        breaker.on_outcome(
            self.options.breaker,
            chosen.admission,
            has_failed,
            Instant::now(),
        );
        match (was_open, is_open(&breaker)) {
            (false, true) => {
                tracing::warn!(to = %self.service, to_instance = %chosen.member.id, "a circuit breaker has opened")
            }
            (true, false) => {
                tracing::info!(to = %self.service, to_instance = %chosen.member.id, "a circuit breaker has closed")
            }
            _ => {}
        }
    }
}

impl Drop for Chosen {
    fn drop(&mut self) {
        self.member.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

/// While the cluster cannot be reached, the last list stays in use.
async fn follow(cluster: Client, query: ServiceQuery, members: watch::Sender<Members>) {
    let (mut etag, mut known) = (String::new(), Vec::new());
    loop {
        match cluster.services().watch(&query, &etag, WATCH_TIMEOUT).await {
            Ok(list) => {
                let healthy = list.services.iter().flat_map(|service| service.healthy());
                known = healthy
                    .filter_map(|instance| member(instance, &known))
                    .collect();
                members.send_replace(Some(Ok(known.clone())));
                etag = list.etag;
            }
            Err(error) => {
                if etag.is_empty() {
                    members.send_replace(Some(Err(ErrorChain(&error).to_string())));
                }
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// A known instance keeps its connection and its breaker.
fn member(instance: &ServiceInstance, known: &[Arc<Member>]) -> Option<Arc<Member>> {
    let address = &instance.description.address;
    let same = known
        .iter()
        .find(|member| member.id == instance.id && member.address == *address);
    same.cloned().or_else(|| {
        Some(Arc::new(Member {
            channel: endpoint(address, CONNECT_TIMEOUT).ok()?.connect_lazy(),
            id: instance.id.clone(),
            address: address.clone(),
            in_flight: AtomicUsize::new(0),
            breaker: Mutex::new(Breaker::CLOSED),
        }))
    })
}
