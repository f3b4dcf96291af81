//! Validates what instances say about themselves, and converts services to messages.

use flotilla_protocol::limits::INSTANCE_DESCRIPTION_BYTES_MAX;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::groups::services::{Instance, InstanceDescription, InstanceKey, Service};
use flotilla_types::InstanceId;
use semver::{Version, VersionReq};

use super::check::Check;
use crate::core::errors;
use crate::limits::INSTANCE_ERROR_BYTES_MAX;

/// The versions that a caller wants.
pub(super) struct VersionRange(Option<VersionReq>);

impl VersionRange {
    pub(super) fn parse(text: &str) -> Result<Self, ApiError> {
        if text.trim().is_empty() {
            return Ok(Self(None));
        }
        let range = VersionReq::parse(text).map_err(|error| {
            errors::invalid(format!("invalid range of versions: {error}; write for example ^1.4, =1.4.2 or \">=1.2, <3\""))
        })?;
        Ok(Self(Some(range)))
    }

    /// Removes the instances with other versions.
    pub(super) fn select(&self, mut service: v1::Service) -> v1::Service {
        if let Some(range) = &self.0 {
            service.instances.retain(|instance| {
                let version = instance
                    .description
                    .as_ref()
                    .map(|known| Version::parse(&known.version));
                version.is_some_and(|version| version.is_ok_and(|version| range.matches(&version)))
            });
        }
        service
    }
}

pub(super) fn read_key(lease: Option<v1::InstanceLease>) -> Result<InstanceKey, ApiError> {
    let lease = lease.unwrap_or_default();
    InstanceId::parse(&lease.id)?;
    InstanceId::parse(&lease.registration_id)
        .map_err(|error| errors::invalid(format!("registration_id {}", error.fault)))?;
    Ok(InstanceKey {
        id: lease.id,
        registration_id: lease.registration_id,
    })
}

pub(super) fn read_description(
    description: Option<v1::InstanceDescription>,
) -> Result<InstanceDescription, ApiError> {
    let v1::InstanceDescription {
        version,
        address,
        endpoints,
        metadata,
        check,
    } = description.unwrap_or_default();
    let texts = [&version, &address].into_iter().chain(&endpoints);
    // Empty strings count, too.
    let bytes: usize = texts
        .chain(metadata.keys())
        .chain(metadata.values())
        .map(|text| text.len().max(1))
        .sum::<usize>()
        + check.len();
    if bytes > INSTANCE_DESCRIPTION_BYTES_MAX {
        return Err(errors::invalid(format!(
            "the version, address, endpoints, metadata and check of the instance have {bytes} bytes, and {INSTANCE_DESCRIPTION_BYTES_MAX} are allowed"
        )));
    }
    // Go's modules and Git's tags have this prefix.
    let parsed = Version::parse(version.strip_prefix('v').unwrap_or(&version)).map_err(|_| {
        errors::invalid(format!("{version:?} is not a semantic version: write three numbers, such as 1.4.2 or 2.0.0-beta.1"))
    })?;
    let check = Some(check).filter(|check| !check.is_empty());
    check.as_deref().map(Check::parse).transpose()?;
    Ok(InstanceDescription {
        version: parsed.to_string(),
        address,
        endpoints,
        metadata,
        check,
    })
}

/// A long error must not end the lease. An empty one is still an error, because some exceptions have no message.
pub(super) fn read_error(error: Option<String>) -> Option<String> {
    error.map(|error| {
        if error.is_empty() {
            "it reports an empty error: a healthy instance leaves out the field `error`".to_owned()
        } else {
            cut(error, INSTANCE_ERROR_BYTES_MAX)
        }
    })
}

pub(super) fn cut(mut text: String, bytes_max: usize) -> String {
    text.truncate(text.floor_char_boundary(bytes_max));
    text
}

pub(super) fn service_message(name: &str, service: &Service) -> v1::Service {
    v1::Service {
        r#type: name.to_owned(),
        instances: service
            .instances
            .iter()
            .map(|(id, instance)| instance_message(id, instance))
            .collect(),
        revision: service.revision,
        changed_at_ms: service.changed_at_ms,
    }
}

fn instance_message(id: &str, instance: &Instance) -> v1::ServiceInstance {
    let InstanceDescription {
        version,
        address,
        endpoints,
        metadata,
        check,
    } = instance.description.clone();
    v1::ServiceInstance {
        id: id.to_owned(),
        description: Some(v1::InstanceDescription {
            version,
            address,
            endpoints,
            metadata,
            check: check.unwrap_or_default(),
        }),
        lease_ms: instance.lease_ms,
        registered_at_ms: instance.registered_at_ms,
        error: instance.problem().map(str::to_owned),
    }
}
