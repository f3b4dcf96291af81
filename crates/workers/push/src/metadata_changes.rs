//! Changes a subscription in the metadata: removes finished requests, and stores an automatic pause.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_worker::Tasks;

use crate::context::Context;

/// Makes one change at a time. A change is dropped if it fails or another one is in progress, so callers repeat it.
pub(crate) struct MetadataChanges {
    context: Arc<Context>,
    tasks: Tasks<()>,
}

impl MetadataChanges {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        let tasks = Tasks::new();
        Self { context, tasks }
    }

    pub(crate) fn remove_request(&mut self, number: u64) {
        if !self.tasks.is_empty() {
            return;
        }
        let context = Arc::clone(&self.context);
        self.tasks.spawn(async move {
            let (admin, name) = (context.node_client.admin(), &context.subscription);
            if let Err(error) = admin.finish_subscription_request(name, number).await {
                tracing::debug!(subscription = %name, number, %error, "the request stays listed for now");
            }
        });
    }

    /// Sets `paused` in the configuration.
    pub(crate) fn pause(&mut self) {
        if !self.tasks.is_empty() {
            return;
        }
        let context = Arc::clone(&self.context);
        self.tasks.spawn(async move {
            let set = BTreeMap::from([("paused".to_owned(), true.to_string())]);
            let (admin, name) = (context.node_client.admin(), &context.subscription);
            if let Err(error) = admin.alter_subscription(name, set, Vec::new()).await {
                tracing::debug!(subscription = %name, %error, "cannot store the pause yet");
            }
        });
    }

    /// Waits until the change has ended. Returns `None` if there is none. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<()> {
        self.tasks.join_next().await
    }
}
