//! A message in the queue of a service, in a process without a cluster.

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::{Message, ServiceError};

pub(crate) struct LocalMessage {
    pub(crate) message: Message,
    /// Of a request: where the reply goes, and the deadline.
    pub(crate) request: Option<(oneshot::Sender<Result<Bytes, ServiceError>>, Instant)>,
}
