//! Messages that are stored in records, or that owners of jobs send as reports and replies, as bytes.

use bytes::Bytes;
use prost::Message;

use crate::v1;

macro_rules! as_bytes {
    ($($message:ty),*) => {
        $(impl $message {
            pub fn to_bytes(&self) -> Bytes {
                self.encode_to_vec().into()
            }

            /// `None` if the bytes are not such a message.
            pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
                Self::decode(bytes).ok()
            }
        })*
    };
}

as_bytes!(
    crate::internal::v1::HistoryPoint,
    crate::internal::v1::IndexPage,
    crate::internal::v1::ReaderReport,
    crate::internal::v1::Point,
    crate::internal::v1::PointPatch,
    v1::ConnectorOffset,
    v1::ConnectorState,
    v1::DiagnoseConnectorResponse,
    v1::GetServiceGraphResponse,
    v1::ServiceReply,
    v1::SubscriptionState,
    v1::TraceDeliveryRequest,
    v1::TraceDeliveryResponse,
    v1::Verification
);

impl crate::internal::v1::Point {
    /// The length of [`Self::to_bytes`].
    pub fn encoded_bytes(&self) -> usize {
        self.encoded_len()
    }
}
