//! Refuses a call that only unhealthy instances could handle.
//!
//! A call waits if no instance is registered, or if one is starting, stopping or unchecked. A restart therefore fails no calls.

use std::collections::HashMap;
use std::time::Duration;

use flotilla_protocol::{ApiError, ErrorReason};
use flotilla_types::{ErrorCode, ServiceType};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::inbox;
use super::service::RegistryService;
use crate::api::groups::{Standing, registry_here};

/// Without a response of the registry in this time, the call goes on.
const LOOK_UP_TIMEOUT: Duration = Duration::from_millis(250);
/// A node without a replica of the registry asks about an available addressee at most this often.
const LOOK_UP_INTERVAL: Duration = Duration::from_millis(200);
/// Further addressees are looked up for each call.
const ADDRESSEES_MAX: usize = 4_096;

/// A service, and the id of an instance or an empty string.
type Addressee = (ServiceType, String);

/// When the addressees that were not refused were last looked up.
#[derive(Default)]
pub(super) struct Availability(Mutex<HashMap<Addressee, Instant>>);

impl Availability {
    /// `instance` is empty if any instance can handle the call.
    pub(super) async fn require(
        &self,
        registry: &RegistryService,
        service: &ServiceType,
        instance: &str,
    ) -> Result<(), ApiError> {
        let addressee = || (service.clone(), instance.to_owned());
        let is_doubtful = match registry_here(&registry.node, service.as_str()) {
            Some(replica) => replica.look(|state| {
                let known = state.services().service(service.as_str());
                let instances = known.into_iter().flat_map(|known| &known.instances);
                are_unhealthy(instances.map(|(id, one)| (id, one.problem())), instance)
            }),
            None => self.is_due(addressee()),
        };
        if !is_doubtful {
            return Ok(());
        }
        // Only the leader can refuse, because a replica may not know yet that an instance has recovered.
        let Ok(Ok(known)) = timeout(LOOK_UP_TIMEOUT, inbox::describe(registry, service)).await
        else {
            return Ok(());
        };
        let instances = known.instances.iter();
        if !are_unhealthy(
            instances.map(|one| (&one.id, one.error.as_deref())),
            instance,
        ) {
            return Ok(());
        }
        self.0.lock().remove(&addressee());
        Err(refusal(service, instance))
    }

    fn is_due(&self, addressee: Addressee) -> bool {
        let now = Instant::now();
        let is_recent = |at: &Instant| now.saturating_duration_since(*at) < LOOK_UP_INTERVAL;
        let mut looked_up = self.0.lock();
        if looked_up.get(&addressee).is_some_and(is_recent) {
            return false;
        }
        looked_up.retain(|_, at| is_recent(at));
        if looked_up.len() < ADDRESSEES_MAX {
            looked_up.insert(addressee, now);
        }
        true
    }
}

/// Whether there are addressed instances, and all of them are unhealthy. Each instance is given with its error.
fn are_unhealthy<'a>(
    instances: impl Iterator<Item = (&'a String, Option<&'a str>)>,
    addressed: &str,
) -> bool {
    let instances = instances.filter(|(id, _)| addressed.is_empty() || *id == addressed);
    let mut standings = instances.map(|(_, error)| Standing::of(error)).peekable();
    standings.peek().is_some() && standings.all(|standing| standing == Standing::Unhealthy)
}

/// It leaves out the errors of the instances, because the caller may not be allowed to describe the service.
fn refusal(service: &ServiceType, instance: &str) -> ApiError {
    let what = match instance {
        "" => format!("service {service} has no healthy instance"),
        _ => format!("instance {instance} of service {service} is unhealthy"),
    };
    let message = format!("{what}: try again later, or look up the cause in the registry");
    ApiError::new(ErrorCode::UnknownInstance, message).with_reason(ErrorReason::NoHealthyInstance)
}
