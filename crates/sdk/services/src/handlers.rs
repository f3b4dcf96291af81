//! The handlers of a service, by type of message.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::RwLock;

use crate::{BoxError, Message, ServiceError};

type Handler = Arc<dyn Fn(Message) -> BoxFuture<'static, Result<Bytes, BoxError>> + Send + Sync>;

/// What a handler returns. It is the payload of the reply if the message is a request, and otherwise ignored.
pub trait IntoPayload {
    fn into_payload(self) -> Result<Bytes, BoxError>;
}

#[derive(Default)]
pub(crate) struct Handlers(RwLock<BTreeMap<String, Handler>>);

impl Handlers {
    pub(crate) fn insert<F, R>(
        &self,
        message_type: &str,
        handler: impl Fn(Message) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<R, BoxError>> + Send + 'static,
        R: IntoPayload,
    {
        let handler: Handler = Arc::new(move |message| {
            let handled = handler(message);
            Box::pin(async move { handled.await?.into_payload() })
        });
        self.0.write().insert(message_type.to_owned(), handler);
    }

    pub(crate) async fn run(&self, message: Message) -> Result<Bytes, BoxError> {
        let handler = self.0.read().get(&message.message_type).cloned();
        let Some(handler) = handler else {
            let text = format!(
                "service {} has no handler for {:?}; it handles: {}",
                message.to,
                message.message_type,
                self.message_types().join(", ")
            );
            return Err(ServiceError::new(ServiceError::UNKNOWN_MESSAGE_TYPE, text).into());
        };
        handler(message).await
    }

    pub(crate) fn has(&self, message_type: &str) -> bool {
        self.0.read().contains_key(message_type)
    }

    pub(crate) fn message_types(&self) -> Vec<String> {
        self.0.read().keys().cloned().collect()
    }

    /// Handlers usually hold the context that holds them, so they must be dropped explicitly.
    pub(crate) fn clear(&self) {
        let handlers = std::mem::take(&mut *self.0.write());
        drop(handlers);
    }
}

impl IntoPayload for () {
    fn into_payload(self) -> Result<Bytes, BoxError> {
        Ok(Bytes::new())
    }
}

macro_rules! as_is {
    ($($payload:ty),*) => {
        $(impl IntoPayload for $payload {
            fn into_payload(self) -> Result<Bytes, BoxError> {
                Ok(self.into())
            }
        })*
    };
}

as_is!(Bytes, Vec<u8>, String, &'static str);
