//! The local interface of the broker, for Kafka's port.

use std::sync::Arc;

use flotilla_local::{Appending, LocalBroker};

use crate::api::Api;
use crate::api::records::LocalAppender;

pub(crate) struct LocalInterface {
    pub(crate) api: Arc<Api>,
}

impl LocalBroker for LocalInterface {
    fn appending(&self) -> Appending {
        LocalAppender::open(&self.api.produce)
    }
}
