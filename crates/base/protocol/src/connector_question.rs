//! Questions to the node that captures the changes of a connector.

use bytes::Bytes;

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
