//! The local interface of the broker, for Kafka's port.

use std::sync::Arc;

use flotilla_local::LocalBroker;

use crate::api::Api;

pub(crate) struct LocalInterface {
    pub(crate) api: Arc<Api>,
}

impl LocalBroker for LocalInterface {}
