//! The commands for a service. The numbers of variants and fields must never change.

use flotilla_types::{ErrorCode, ServiceType};
use minicbor::{Decode, Encode};

use super::{InstanceDescription, InstanceKey};
use crate::limits::{COORDINATOR_INSTANCES_MAX, COORDINATOR_SERVICES_MAX};

/// A command for one service that every replica of its coordinator applies.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ServiceCommand {
    /// Adds an instance, or changes the one of this registration. The first instance creates the service.
    #[n(0)]
    Register {
        #[n(0)]
        key: InstanceKey,
        #[n(1)]
        description: InstanceDescription,
        #[n(2)]
        lease_ms: u32,
        #[n(3)]
        error: Option<String>,
        /// The error of the check until its first result. A repeated registration with the same check keeps the last result.
        /// Without it, the check counts as passed. From format level 2 on.
        #[n(4)]
        unchecked: Option<String>,
    },
    /// The health of an instance has changed.
    #[n(1)]
    Report {
        #[n(0)]
        key: InstanceKey,
        #[n(1)]
        error: Option<String>,
    },
    /// Has no effect if the registration has already ended.
    #[n(2)]
    Deregister {
        #[n(0)]
        key: InstanceKey,
    },
    /// The lease of an instance has ended. Has no effect if the instance has registered again since then.
    #[n(3)]
    Expire {
        #[n(0)]
        id: String,
        #[n(1)]
        registered: u64,
    },
    /// Deletes a service without instances.
    #[n(4)]
    Delete,
    /// The result of the check of an instance has changed. Has no effect if the instance has registered again since the check.
    #[n(5)]
    Checked {
        #[n(0)]
        id: String,
        #[n(1)]
        registered: u64,
        #[n(2)]
        error: Option<String>,
    },
}

/// Why a command was rejected. It has changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ServiceRejection {
    #[error(
        "cannot register an instance of service {service}: its coordinator already has the maximum of \
         {COORDINATOR_SERVICES_MAX} services or {COORDINATOR_INSTANCES_MAX} instances: delete unused services with \
         `flotilla service delete`, or stop instances"
    )]
    CoordinatorFull { service: ServiceType },
    #[error(
        "service {service} already has an instance {id}: choose another id, or wait until its lease of {lease_ms} ms has ended"
    )]
    InstanceExists {
        service: ServiceType,
        id: String,
        lease_ms: u32,
    },
    #[error("service {service} still has instances: stop them first")]
    NotEmpty { service: ServiceType },
    #[error("instance {id} of service {service} is not registered any more: register it again")]
    UnknownInstance { service: ServiceType, id: String },
    #[error(
        "there is no service of the type {service}: no instance of it was ever registered, or it was deleted"
    )]
    UnknownService { service: ServiceType },
}

impl ServiceRejection {
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::CoordinatorFull { .. } => ErrorCode::CoordinatorFull,
            Self::InstanceExists { .. } | Self::NotEmpty { .. } => ErrorCode::InstanceExists,
            Self::UnknownInstance { .. } => ErrorCode::UnknownInstance,
            Self::UnknownService { .. } => ErrorCode::UnknownService,
        }
    }
}
