//! Commands that change work, and their encoding in the log. The numbers of variants and fields are permanent.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_types::{Timestamp, WorkName};
use minicbor::{Decode, Encode};

use super::{WorkId, WorkKind};
use crate::DecodeError;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkCommand {
    Create {
        id: WorkId,
        config: BTreeMap<String, String>,
        creator: String,
        now: Timestamp,
    },
    /// Replaces the configuration, unless it has changed since `version`.
    Configure {
        id: WorkId,
        version: u64,
        config: BTreeMap<String, String>,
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
    },
    #[n(1)]
    Configure {
        #[n(0)]
        id: IdBody,
        #[n(1)]
        version: u64,
        #[n(2)]
        config: BTreeMap<String, String>,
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
            } => Self::Create {
                id: IdBody::of(&id),
                config,
                creator,
                now_ms: now.as_millis(),
            },
            WorkCommand::Configure {
                id,
                version,
                config,
            } => Self::Configure {
                id: IdBody::of(&id),
                version,
                config,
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
            } => WorkCommand::Create {
                id: id.read(what)?,
                config,
                creator,
                now: Timestamp::from_millis(now_ms),
            },
            Self::Configure {
                id,
                version,
                config,
            } => WorkCommand::Configure {
                id: id.read(what)?,
                version,
                config,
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
        })
    }
}
