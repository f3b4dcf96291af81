//! Commands that change work, and their encoding in the log. The numbers of variants and fields are permanent.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_types::{Timestamp, WorkName};
use minicbor::{Decode, Encode};

use super::owner::OwnerBody;
use super::{WorkId, WorkKind, WorkOwner};
use crate::DecodeError;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkCommand {
    Create {
        id: WorkId,
        config: BTreeMap<String, String>,
        creator: String,
        now: Timestamp,
        /// From format level 2 on.
        owner: Option<WorkOwner>,
    },
    /// Replaces the configuration, unless it has changed since `version`.
    Configure {
        id: WorkId,
        version: u64,
        config: BTreeMap<String, String>,
        /// `None` keeps the owner. From format level 2 on.
        owner: Option<WorkOwner>,
    },
    Delete {
        id: WorkId,
    },
    /// Requests a one-time operation from the node that does the work.
    Request {
        id: WorkId,
        request: Arc<str>,
    },
    /// Removes a request that was handled. Has no effect if the request does not exist.
    FinishRequest {
        id: WorkId,
        number: u64,
    },
    /// Replaces the owner and stores its request, unless the configuration has changed since `version`. From format level 2
    /// on.
    Transfer {
        id: WorkId,
        version: u64,
        owner: WorkOwner,
        request: Option<Arc<str>>,
    },
}

#[derive(Encode, Decode)]
pub(in crate::metadata) enum WorkCommandBody {
    #[n(0)]
    Create {
        #[n(0)]
        id: IdBody,
        #[n(1)]
        config: BTreeMap<String, String>,
        #[n(2)]
        creator: String,
        #[n(3)]
        now_ms: i64,
        #[n(4)]
        owner: Option<OwnerBody>,
    },
    #[n(1)]
    Configure {
        #[n(0)]
        id: IdBody,
        #[n(1)]
        version: u64,
        #[n(2)]
        config: BTreeMap<String, String>,
        #[n(3)]
        owner: Option<OwnerBody>,
    },
    #[n(2)]
    Delete {
        #[n(0)]
        id: IdBody,
    },
    #[n(3)]
    Request {
        #[n(0)]
        id: IdBody,
        #[n(1)]
        request: String,
    },
    #[n(4)]
    FinishRequest {
        #[n(0)]
        id: IdBody,
        #[n(1)]
        number: u64,
    },
    #[n(5)]
    Transfer {
        #[n(0)]
        id: IdBody,
        #[n(1)]
        version: u64,
        #[n(2)]
        owner: OwnerBody,
        #[n(3)]
        request: Option<String>,
    },
}

#[derive(Encode, Decode)]
pub(in crate::metadata) struct IdBody {
    #[n(0)]
    kind: KindBody,
    #[n(1)]
    name: String,
}

#[derive(Clone, Copy, Encode, Decode)]
#[cbor(index_only)]
enum KindBody {
    #[n(0)]
    Subscription,
    #[n(1)]
    Connector,
}

impl IdBody {
    pub(super) fn of(id: &WorkId) -> Self {
        let kind = match id.kind {
            WorkKind::Subscription => KindBody::Subscription,
            WorkKind::Connector => KindBody::Connector,
        };
        Self {
            kind,
            name: id.name.to_string(),
        }
    }

    pub(super) fn read(&self, what: &'static str) -> Result<WorkId, DecodeError> {
        let kind = match self.kind {
            KindBody::Subscription => WorkKind::Subscription,
            KindBody::Connector => WorkKind::Connector,
        };
        let name = WorkName::parse(&self.name).map_err(|_| DecodeError::Contradiction {
            what,
            contradiction: "the name of work is not one",
        })?;
        Ok(WorkId { kind, name })
    }
}

impl WorkCommandBody {
    pub(in crate::metadata) fn from_command(command: WorkCommand) -> Self {
        match command {
            WorkCommand::Create {
                id,
                config,
                creator,
                now,
                owner,
            } => Self::Create {
                id: IdBody::of(&id),
                config,
                creator,
                now_ms: now.as_millis(),
                owner: owner.as_ref().map(OwnerBody::of),
            },
            WorkCommand::Configure {
                id,
                version,
                config,
                owner,
            } => Self::Configure {
                id: IdBody::of(&id),
                version,
                config,
                owner: owner.as_ref().map(OwnerBody::of),
            },
            WorkCommand::Delete { id } => Self::Delete {
                id: IdBody::of(&id),
            },
            WorkCommand::Request { id, request } => Self::Request {
                id: IdBody::of(&id),
                request: request.to_string(),
            },
            WorkCommand::FinishRequest { id, number } => Self::FinishRequest {
                id: IdBody::of(&id),
                number,
            },
            WorkCommand::Transfer {
                id,
                version,
                owner,
                request,
            } => Self::Transfer {
                id: IdBody::of(&id),
                version,
                owner: OwnerBody::of(&owner),
                request: request.as_deref().map(str::to_owned),
            },
        }
    }

    pub(in crate::metadata) fn into_command(
        self,
        what: &'static str,
    ) -> Result<WorkCommand, DecodeError> {
        Ok(match self {
            Self::Create {
                id,
                config,
                creator,
                now_ms,
                owner,
            } => WorkCommand::Create {
                id: id.read(what)?,
                config,
                creator,
                now: Timestamp::from_millis(now_ms),
                owner: owner.map(|owner| owner.read(what)).transpose()?,
            },
            Self::Configure {
                id,
                version,
                config,
                owner,
            } => WorkCommand::Configure {
                id: id.read(what)?,
                version,
                config,
                owner: owner.map(|owner| owner.read(what)).transpose()?,
            },
            Self::Delete { id } => WorkCommand::Delete { id: id.read(what)? },
            Self::Request { id, request } => WorkCommand::Request {
                id: id.read(what)?,
                request: request.into(),
            },
            Self::FinishRequest { id, number } => WorkCommand::FinishRequest {
                id: id.read(what)?,
                number,
            },
            Self::Transfer {
                id,
                version,
                owner,
                request,
            } => WorkCommand::Transfer {
                id: id.read(what)?,
                version,
                owner: owner.read(what)?,
                request: request.map(Arc::from),
            },
        })
    }
}
