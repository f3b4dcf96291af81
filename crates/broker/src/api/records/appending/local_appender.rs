//! Accepts the batches of one connection of Kafka's port.

use std::sync::Arc;
use std::time::Duration;

use flotilla_local::{Append, AppendOrder, Appender, Appending};
use flotilla_protocol::ApiError;
use flotilla_protocol::v1::produce_request::Payload;
use flotilla_types::Principal;
use flotilla_types::limits::PRODUCE_TIMEOUT_MS_MAX;
use futures::future::BoxFuture;
use tokio::time::Instant;

use super::dispatch::Dispatch;
use super::intent::Intent;
use super::pipeline_set::{PipelineSet, PipelineStarter};
use super::reply::Reply;
use crate::api::records::arrival::Parsed;
use crate::api::records::produce::ProduceService;
use crate::api::records::retry_gate::Succession;
use crate::core::majority;
use crate::core::origin::Origin;
use crate::core::quotas::interface_payer;

const TIMEOUT_MAX: Duration = Duration::from_millis(PRODUCE_TIMEOUT_MS_MAX as u64);

pub(crate) struct LocalAppender {
    service: ProduceService,
    starter: Arc<PipelineStarter>,
    /// Exists from the first batch on, and is replaced when the connection authenticates as another principal.
    dispatch: Option<Dispatch>,
}

impl LocalAppender {
    pub(crate) fn open(service: &ProduceService) -> Appending {
        let starter = Arc::new(PipelineStarter::default());
        let pipelines = PipelineSet::new(Arc::clone(&starter), service.node.tasks.clone());
        Appending {
            appender: Box::new(Self {
                service: service.clone(),
                starter,
                dispatch: None,
            }),
            work: Box::pin(pipelines),
        }
    }

    /// Makes the checks with which a produce stream begins.
    async fn dispatch_for(&mut self, caller: &Principal) -> Result<&mut Dispatch, ApiError> {
        let current = self.dispatch.take();
        let dispatch = match current.filter(|dispatch| dispatch.origin().caller() == caller) {
            Some(dispatch) => dispatch,
            None => {
                let node = &self.service.node;
                let payer = interface_payer(node, caller.clone());
                let origin = Origin::of_interface(caller.clone(), Some(payer));
                majority::require_registered(node, &origin).await?;
                node.require_current_rules(&origin)?;
                Dispatch::for_connection(self.service.clone(), origin, Arc::clone(&self.starter))
            }
        };
        Ok(self.dispatch.insert(dispatch))
    }
}

impl Appender for LocalAppender {
    fn append<'a>(&'a mut self, caller: &'a Principal, appends: Vec<Append>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            match self.dispatch_for(caller).await {
                Ok(dispatch) => {
                    for append in appends {
                        enqueue(dispatch, append).await;
                    }
                }
                Err(error) => {
                    for append in appends {
                        append.reply.send(Err(error.clone()));
                    }
                }
            }
        })
    }
}

async fn enqueue(dispatch: &mut Dispatch, append: Append) {
    let slot = dispatch.take_slot().await;
    let reply = Reply::Local {
        reply: append.reply,
        _slot: slot,
        _in_progress: dispatch.node().tasks.token(),
    };
    let payload = Payload::Batch(append.batch);
    let after_previous = append.order == AppendOrder::AfterPrevious;
    let succession = Succession::of_kafka(&payload, after_previous, Instant::now());
    let parsed = Parsed {
        name: append.topic,
        partition: Some(append.partition),
        payload,
        timeout: append.timeout.min(TIMEOUT_MAX),
        no_forward: true,
        kafka_rules: true,
        first_sent_ms_ago: None,
        intent: Intent {
            transaction: append.transaction,
            expected_offset: None,
        },
    };
    dispatch.enqueue(parsed, succession, reply).await;
}
