//! Applies commands to services. Each command is first checked completely, and then executed completely.

use std::collections::BTreeMap;

use flotilla_types::{ServiceType, Timestamp};

use super::{
    Instance, InstanceDescription, InstanceKey, ServiceCommand, ServiceRejection, Services,
};
use crate::limits::{COORDINATOR_INSTANCES_MAX, COORDINATOR_SERVICES_MAX};
use crate::recovery::jump;

impl Services {
    pub(in crate::groups) fn apply(
        &mut self,
        service: &ServiceType,
        command: &ServiceCommand,
        now: Timestamp,
    ) -> Result<(), ServiceRejection> {
        let name = service.as_str();
        match command {
            ServiceCommand::Register {
                key,
                description,
                lease_ms,
                error,
                unchecked,
            } => {
                self.admit(service, key)?;
                let known = self.instance(name, key);
                let instance = Instance {
                    registration_id: key.registration_id.clone(),
                    registered: self.revision + 1,
                    registered_at_ms: known
                        .map_or_else(|| now.as_millis(), |known| known.registered_at_ms),
                    lease_ms: *lease_ms,
                    description: description.clone(),
                    error: error.clone(),
                    check_error: check_error(known, description, unchecked.as_deref()),
                };
                self.change(name, now).insert(key.id.clone(), instance);
            }
            ServiceCommand::Report { key, error } => {
                let known =
                    self.instance(name, key)
                        .ok_or_else(|| ServiceRejection::UnknownInstance {
                            service: service.clone(),
                            id: key.id.clone(),
                        })?;
                let instance = Instance {
                    error: error.clone(),
                    ..known.clone()
                };
                self.change(name, now).insert(key.id.clone(), instance);
            }
            ServiceCommand::Deregister { key } => {
                if self.instance(name, key).is_some() {
                    self.change(name, now).remove(&key.id);
                }
            }
            ServiceCommand::Expire { id, registered } => {
                if self.registered(name, id, *registered).is_some() {
                    self.change(name, now).remove(id);
                }
            }
            ServiceCommand::Checked {
                id,
                registered,
                error,
            } => {
                if let Some(known) = self.registered(name, id, *registered) {
                    let instance = Instance {
                        check_error: error.clone(),
                        ..known.clone()
                    };
                    self.change(name, now).insert(id.clone(), instance);
                }
            }
            ServiceCommand::Delete => self.delete(service)?,
        }
        Ok(())
    }

    /// After a lost majority, watchers may know later revisions than this state.
    pub(in crate::groups) fn recover(&mut self, recovery: u32) {
        jump(&mut self.revision, recovery);
        for service in self.services.values_mut() {
            service.revision = self.revision;
        }
    }

    /// The instance, if it has not registered again after this revision.
    fn registered(&self, service: &str, id: &str, revision: u64) -> Option<&Instance> {
        let instance = self.service(service)?.instances.get(id)?;
        (instance.registered == revision).then_some(instance)
    }

    fn admit(&self, service: &ServiceType, key: &InstanceKey) -> Result<(), ServiceRejection> {
        let known = self.service(service.as_str());
        let is_full = || {
            self.instance_count() >= COORDINATOR_INSTANCES_MAX
                || known.is_none() && self.services.len() >= COORDINATOR_SERVICES_MAX
        };
        let service = service.clone();
        match known.and_then(|known| known.instances.get(&key.id)) {
            Some(other) if other.registration_id != key.registration_id => {
                Err(ServiceRejection::InstanceExists {
                    service,
                    id: key.id.clone(),
                    lease_ms: other.lease_ms,
                })
            }
            None if is_full() => Err(ServiceRejection::CoordinatorFull { service }),
            Some(_) | None => Ok(()),
        }
    }

    /// Gives the service a new revision, and returns its instances.
    fn change(&mut self, name: &str, now: Timestamp) -> &mut BTreeMap<String, Instance> {
        self.revision += 1;
        let service = self.services.entry(name.to_owned()).or_default();
        (service.revision, service.changed_at_ms) = (self.revision, now.as_millis());
        &mut service.instances
    }

    fn delete(&mut self, service: &ServiceType) -> Result<(), ServiceRejection> {
        let service = service.clone();
        match self.service(service.as_str()) {
            None => Err(ServiceRejection::UnknownService { service }),
            Some(known) if !known.instances.is_empty() => {
                Err(ServiceRejection::NotEmpty { service })
            }
            Some(_) => {
                self.services.remove(service.as_str());
                Ok(())
            }
        }
    }
}

/// The result of the check with which a registration begins.
fn check_error(
    known: Option<&Instance>,
    description: &InstanceDescription,
    unchecked: Option<&str>,
) -> Option<String> {
    let unchecked = unchecked?;
    match known.filter(|known| known.description.check == description.check) {
        Some(known) => known.check_error.clone(),
        None => Some(unchecked.to_owned()),
    }
}
