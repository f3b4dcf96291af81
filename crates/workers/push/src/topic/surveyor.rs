//! Takes surveys of the topics, one at a time, and keeps the latest one.

use std::sync::Arc;

use flotilla_client::ClientError;
use flotilla_worker::Tasks;

use super::survey::{Questions, Survey, survey};
use crate::context::Context;
use crate::progress::Ledger;

pub(crate) struct Surveyor {
    context: Arc<Context>,
    tasks: Tasks<Result<Survey, ClientError>>,
    latest: Option<Survey>,
}

impl Surveyor {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self {
            context,
            tasks: Tasks::new(),
            latest: None,
        }
    }

    /// `None` until the topic is found and the open messages of the previous owner are queued.
    pub(crate) fn latest(&self) -> Option<&Survey> {
        self.latest.as_ref()
    }

    /// Keeps a survey after it was applied.
    pub(crate) fn keep(&mut self, survey: Survey) {
        self.latest = Some(survey);
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.tasks.is_empty()
    }

    pub(crate) fn start(&mut self, ledger: &Ledger) {
        let context = &self.context;
        let is_redriving = ledger.redrive.is_some();
        let questions = Questions {
            dead_letters: is_redriving.then(|| context.dead_letters.clone()),
            recoveries: (self.latest())
                .map(|latest| (latest.topic, Arc::clone(&latest.recoveries))),
        };
        let (client, topic) = (context.node_client.clone(), context.topic.clone());
        self.tasks.spawn(survey(client, topic, questions));
    }

    /// The next result, or `None` if no survey is in progress. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Result<Survey, ClientError>> {
        self.tasks.join_next().await
    }
}
