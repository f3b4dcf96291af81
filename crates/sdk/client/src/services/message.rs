//! Messages between services, and their replies.

use bytes::Bytes;
use flotilla_protocol::services::ALL_INSTANCES;
use flotilla_protocol::{ApiError, TraceParent, v1};
use flotilla_types::{InstanceId, NameError, ServiceType};

use crate::ClientError;
use crate::identity::new_identity;

/// A message or a request for a service.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceMessage {
    /// Selects the handler, for example `user.created`.
    pub message_type: String,
    pub payload: Bytes,
    /// `None` if the sender is not a service.
    pub from: Option<ServiceType>,
    pub to: ServiceType,
    pub recipient: Recipient,
    /// Messages with the same key are handled in order. Default: the type of the sender.
    pub key: Option<String>,
    /// Of the messages of a sender with the same id within 2 minutes, only the first is stored. Default: a new random one each
    /// time the message is sent.
    pub id: Option<String>,
    pub trace: Option<TraceParent>,
}

/// Which instances of a service get a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Recipient {
    #[default]
    AnyInstance,
    Instance(InstanceId),
    AllInstances,
}

/// The reply of an instance to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceReply {
    pub instance: InstanceId,
    pub result: Result<Bytes, ServiceError>,
}

/// An error of a service, as opposed to an error of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
pub struct ServiceError {
    /// Chosen by the service, for example `USER_NOT_FOUND`.
    pub code: String,
    pub message: String,
}

impl ServiceMessage {
    pub fn new(
        to: ServiceType,
        message_type: impl Into<String>,
        payload: impl Into<Bytes>,
    ) -> Self {
        Self {
            message_type: message_type.into(),
            payload: payload.into(),
            from: None,
            to,
            recipient: Recipient::AnyInstance,
            key: None,
            id: None,
            trace: None,
        }
    }

    #[must_use]
    pub fn from(mut self, sender: ServiceType) -> Self {
        self.from = Some(sender);
        self
    }

    #[must_use]
    pub fn recipient(mut self, recipient: Recipient) -> Self {
        self.recipient = recipient;
        self
    }

    #[must_use]
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    #[must_use]
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.id = Some(id.into());
        self
    }

    /// The message as gRPC carries it. It gets its id here.
    #[doc(hidden)]
    pub fn into_wire(self) -> v1::ServiceMessage {
        v1::ServiceMessage {
            id: self.id.unwrap_or_else(|| new_identity().to_string()),
            r#type: self.message_type,
            payload: self.payload,
            from: self.from.map(|from| from.to_string()).unwrap_or_default(),
            to: self.to.to_string(),
            instance: match self.recipient {
                Recipient::AnyInstance => String::new(),
                Recipient::Instance(id) => id.to_string(),
                Recipient::AllInstances => ALL_INSTANCES.to_owned(),
            },
            key: self.key.unwrap_or_default(),
            traceparent: self
                .trace
                .map(|trace| trace.to_string())
                .unwrap_or_default(),
        }
    }

    #[doc(hidden)]
    pub fn from_wire(message: v1::ServiceMessage) -> Result<Self, ApiError> {
        let given = |text: String| Some(text).filter(|text| !text.is_empty());
        Ok(Self {
            message_type: message.r#type,
            payload: message.payload,
            from: given(message.from)
                .as_deref()
                .map(ServiceType::parse)
                .transpose()?,
            to: ServiceType::parse(&message.to)?,
            recipient: Recipient::parse(&message.instance)?,
            key: given(message.key),
            id: given(message.id),
            trace: TraceParent::parse(&message.traceparent),
        })
    }
}

impl Recipient {
    /// An empty text means any instance, and `*` all instances.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        match text {
            "" => Ok(Self::AnyInstance),
            ALL_INSTANCES => Ok(Self::AllInstances),
            id => InstanceId::parse(id).map(Self::Instance),
        }
    }
}

impl ServiceReply {
    #[doc(hidden)]
    pub fn into_wire(self) -> v1::ServiceReply {
        let instance = self.instance.to_string();
        match self.result {
            Ok(payload) => v1::ServiceReply {
                instance,
                payload,
                error: None,
            },
            Err(ServiceError { code, message }) => v1::ServiceReply {
                instance,
                payload: Bytes::new(),
                error: Some(v1::ServiceError { code, message }),
            },
        }
    }

    #[doc(hidden)]
    pub fn from_wire(response: v1::CallServiceResponse) -> Result<Self, ClientError> {
        let reply = response
            .reply
            .ok_or_else(|| ClientError::missing("the reply"))?;
        Ok(Self {
            instance: InstanceId::parse(&reply.instance).map_err(ApiError::from)?,
            result: match reply.error {
                Some(v1::ServiceError { code, message }) => Err(ServiceError { code, message }),
                None => Ok(reply.payload),
            },
        })
    }
}

impl ServiceError {
    /// The service has no handler for the type of the message.
    pub const UNKNOWN_MESSAGE_TYPE: &str = "UNKNOWN_MESSAGE_TYPE";
    /// The handler cannot read the payload.
    pub const INVALID_PAYLOAD: &str = "INVALID_PAYLOAD";
    /// The handler has not finished in time.
    pub const DEADLINE_EXCEEDED: &str = "DEADLINE_EXCEEDED";
    /// The handler has failed without a code of its own.
    pub const INTERNAL: &str = "INTERNAL";

    pub fn new(code: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            code: code.into(),
            message: message.into(),
        }
    }
}
