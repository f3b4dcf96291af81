//! The inbox of a service in a process without a cluster. Its messages wait while the service is unhealthy.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::attempts::{Outcome, try_message};
use super::dispatcher::Dispatcher;
use crate::instance::Instance;
use crate::local_message::LocalMessage;
use crate::{Message, ServiceType};

/// Senders wait while a service has this many messages in its queue.
const QUEUE_MAX: usize = 1_024;

/// The queues of the services that have not started yet.
#[derive(Default)]
pub(crate) struct LocalQueues(HashMap<ServiceType, mpsc::Receiver<LocalMessage>>);

impl LocalQueues {
    pub(crate) fn add(&mut self, service: ServiceType) -> mpsc::Sender<LocalMessage> {
        let (sender, queue) = mpsc::channel(QUEUE_MAX);
        self.0.insert(service, queue);
        sender
    }

    pub(crate) fn take(&mut self, service: &ServiceType) -> mpsc::Receiver<LocalMessage> {
        self.0
            .remove(service)
            .expect("invariant: without a cluster, each service has a queue, and starts once")
    }
}

pub(super) async fn run(
    instance: Arc<Instance>,
    mut queue: mpsc::Receiver<LocalMessage>,
    stop: CancellationToken,
) {
    let mut dispatcher = Dispatcher::new();
    stop.run_until_cancelled(receive(&instance, &mut queue, &mut dispatcher))
        .await;
    // Nothing else has the messages of the queue, so they are handled, too.
    queue.close();
    if timeout(
        instance.context.config().stop_timeout,
        receive(&instance, &mut queue, &mut dispatcher),
    )
    .await
    .is_err()
    {
        tracing::error!(
            messages = queue.len() + dispatcher.len(),
            "the service stops with unfinished messages, which are lost"
        );
    }
}

/// Ends when the queue is closed and all of its messages are finished.
async fn receive(
    instance: &Arc<Instance>,
    queue: &mut mpsc::Receiver<LocalMessage>,
    dispatcher: &mut Dispatcher<String, ()>,
) {
    loop {
        let local = tokio::select! {
            Some(local) = queue.recv(), if dispatcher.room() > 0 => local,
            Some(_) = dispatcher.next() => continue,
            else => return,
        };
        let message = &local.message;
        let key = message
            .key
            .clone()
            .or_else(|| message.from.as_ref().map(ToString::to_string))
            .unwrap_or_default();
        let (bytes, instance) = (message.payload.len(), Arc::clone(instance));
        dispatcher.add(local.request.is_none().then_some(key), bytes, async move {
            handle(&instance, local).await;
            Some(())
        });
    }
}

async fn handle(instance: &Instance, LocalMessage { message, request }: LocalMessage) {
    let Some((mut caller, deadline)) = request else {
        return handle_message(instance, message).await;
    };
    tokio::select! {
        biased;
        () = caller.closed() => return,
        _ = instance.probe.wait_healthy() => {}
    }
    // Fails if the caller no longer waits.
    drop(caller.send(instance.handle_request(message, deadline).await));
}

/// The attempts start again when the service has recovered.
async fn handle_message(instance: &Instance, message: Message) {
    let (reason, attempts) = loop {
        let healthy = instance.probe.wait_healthy().await;
        match try_message(instance, &message, &healthy, &healthy).await {
            Outcome::Handled => return,
            Outcome::Failed { reason, attempts } => break (reason, attempts),
            Outcome::Interrupted => {}
        }
    };
    let message_type = message.message_type;
    tracing::error!(
        message_type,
        reason,
        attempts,
        "a message is dropped, because there is no cluster for dead letters"
    );
    let meters = &instance.context.router.meters;
    meters.on_dead_letter(message.from, &message.to);
}
