//! Questions to the node that captures the changes of a connector.

use bytes::Bytes;
use prost::Message;

use crate::v1;

const OFFSET_PREFIX: &[u8] = b"offset ";

/// A question to the owner of a connector's job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectorQuestion {
    /// The reply is a `DiagnoseConnectorResponse`.
    Diagnose,
    /// Asks to drop the slot and the publication, because the connector is deleted. The reply is a string, which begins with
    /// `dropped` after a success.
    Drop,
}

impl ConnectorQuestion {
    pub fn to_bytes(self) -> Bytes {
        Bytes::from_static(match self {
            Self::Diagnose => b"diagnose",
            Self::Drop => b"drop",
        })
    }

    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        [Self::Diagnose, Self::Drop]
            .into_iter()
            .find(|question| question.to_bytes() == bytes)
    }
}

/// A question about the offset of a paused connector. The node replies when it knows the configuration with this version, and has stopped capturing.
#[derive(Clone, Debug, PartialEq)]
pub struct OffsetQuestion {
    pub version: u64,
    /// Asks whether the connector could continue there. `None` asks for the present offset.
    pub proposal: Option<v1::ConnectorOffset>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OffsetReply {
    /// The connector has no replication slot.
    NoSlot,
    /// The position of the connector, or that of an accepted proposal.
    At(u64),
    /// Why the proposal is refused, or the position is unknown.
    Failed(String),
}

impl OffsetQuestion {
    pub fn to_bytes(&self) -> Bytes {
        let proposal = self.proposal.as_ref().map(v1::ConnectorOffset::to_bytes);
        let header = [u8::from(proposal.is_some())];
        let version = self.version.to_be_bytes();
        let parts: [&[u8]; 4] = [
            OFFSET_PREFIX,
            &version,
            &header,
            &proposal.unwrap_or_default(),
        ];
        parts.concat().into()
    }

    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (version, rest) = bytes.strip_prefix(OFFSET_PREFIX)?.split_first_chunk()?;
        let proposal = match rest.split_first()? {
            (0, _) => None,
            (_, offset) => Some(v1::ConnectorOffset::from_bytes(offset)?),
        };
        Some(Self {
            version: u64::from_be_bytes(*version),
            proposal,
        })
    }
}

impl OffsetReply {
    pub fn to_bytes(&self) -> Bytes {
        Bytes::from(match self {
            Self::NoSlot => "none ".to_owned(),
            Self::At(lsn) => format!("at {lsn}"),
            Self::Failed(reason) => format!("failed {reason}"),
        })
    }

    /// `None` for the empty reply of an earlier release.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        match str::from_utf8(bytes).ok()?.split_once(' ')? {
            ("none", _) => Some(Self::NoSlot),
            ("at", lsn) => lsn.parse().ok().map(Self::At),
            ("failed", reason) => Some(Self::Failed(reason.to_owned())),
            _ => None,
        }
    }
}

const START: &[u8] = b"verification start ";
const GET: &[u8] = b"verification get ";
const CANCEL: &[u8] = b"verification cancel";

/// A question about verifications. The reply is a [`v1::Verification`], or empty if there is none.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum VerificationQuestion {
    /// The reply has another ID if that verification is in the way.
    Start(v1::StartVerificationRequest),
    /// With an empty ID for the latest one.
    Get(String),
    Cancel,
}

impl VerificationQuestion {
    pub fn to_bytes(&self) -> Bytes {
        match self {
            Self::Start(request) => [START, &request.encode_to_vec()].concat().into(),
            Self::Get(id) => [GET, id.as_bytes()].concat().into(),
            Self::Cancel => Bytes::from_static(CANCEL),
        }
    }

    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        if let Some(request) = bytes.strip_prefix(START) {
            return Message::decode(request).ok().map(Self::Start);
        }
        if let Some(id) = bytes.strip_prefix(GET) {
            return String::from_utf8(id.to_vec()).ok().map(Self::Get);
        }
        (bytes == CANCEL).then_some(Self::Cancel)
    }
}
