//! The connectors of a cluster, each captured by one of its nodes.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::admin::{ConnectorDescription, ConnectorPhase, ConnectorRequest};
use flotilla_client::internal::watch_owned_connectors;
use flotilla_client::{Client, ClientError, JobName, NodeId};
use flotilla_net::OutboundClient;
use flotilla_protocol::connector_progress_topic;
use flotilla_secrets::SecretKeys;
use flotilla_types::WorkName;
use flotilla_worker::{Assignment, Clock, Configured, Journal, Supervisor, Work};
use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::access::{OwnedConnector, Secrets};
use crate::capture::{Capture, Ended, StartOptions, needs_restart, note_lost_changes};
use crate::certificates::{keep_watching, watch_expiry};
use crate::context::{Context, Scratch};
use crate::copy::Delivered;
use crate::error::CaptureError;
use crate::own_thread::on_own_thread;
use crate::paused;
use crate::progress::Progress;
use crate::questions::Questions;
use crate::report::{self, Report};
use crate::server::{RETRY_DELAY_MAX, RETRY_DELAY_MIN, RetryDelay};
use crate::{lifecycle, resolve, setup};

/// Timeout of one call that waits for a change of the configuration.
const WATCH_TIMEOUT: Duration = Duration::from_secs(30);

/// The settings and clients that change capture needs from its node.
#[derive(Clone)]
pub struct CaptureConfig {
    pub node: NodeId,
    pub outbound: OutboundClient,
    /// The cluster time.
    pub clock: Clock,
    /// Where files with secrets of connectors are.
    pub secrets_directory: PathBuf,
    /// For secrets that are stored encrypted.
    pub secret_keys: Option<SecretKeys>,
    pub scratch: Scratch,
}

impl CaptureConfig {
    /// For one connector.
    pub(crate) fn context(&self, client: Client) -> Context {
        Context {
            client,
            outbound: self.outbound.clone(),
            clock: Arc::clone(&self.clock),
            secrets: Secrets::new(self.secrets_directory.clone()),
            secret_keys: self.secret_keys.clone(),
            scratch: self.scratch.clone(),
        }
    }
}

struct Connectors {
    client: Client,
    config: CaptureConfig,
}

/// Captures the changes of the connectors that are assigned to this node, until `stop` is cancelled. The client has to act for the
/// node.
pub fn run(
    client: Client,
    config: CaptureConfig,
    stop: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(supervise(client, config, stop))
}

async fn supervise(client: Client, config: CaptureConfig, stop: CancellationToken) {
    report::describe_metrics();
    crate::verify::describe_metrics();
    let (configured, receiver) = watch::channel(Arc::default());
    let node = config.node;
    let connectors = Connectors {
        client: client.clone(),
        config,
    };
    let supervisor = Supervisor::new(Arc::new(connectors), client.clone(), node, receiver);
    tokio::join!(
        supervisor.run(stop.clone()),
        stop.run_until_cancelled(watch_connectors(&client, &configured)),
    );
}

async fn watch_connectors(
    client: &Client,
    configured: &watch::Sender<Arc<Configured<OwnedConnector>>>,
) {
    let mut version = 0;
    loop {
        match watch_owned_connectors(&client.admin(), version, WATCH_TIMEOUT).await {
            Ok((latest, _)) if latest == version => {}
            Ok((latest, connectors)) => {
                version = latest;
                let connectors = connectors.into_iter();
                let jobs = connectors.map(|connector| (job_name(&connector.work.name), connector));
                configured.send_replace(Arc::new(jobs.collect()));
            }
            Err(error) => {
                tracing::debug!(%error, "cannot watch the connectors: trying again");
                tokio::time::sleep(RETRY_DELAY_MIN).await;
            }
        }
    }
}

/// The job and the progress topic of a connector have the same name.
fn job_name(name: &WorkName) -> JobName {
    JobName::parse(connector_progress_topic(name).as_str())
        .expect("invariant: jobs and topics have the same rules for names")
}

impl Connectors {
    /// Captures until something changes or fails.
    async fn capture(
        &self,
        assignment: &Assignment<OwnedConnector>,
        context: &Context,
        report: &Report,
        delivered: &Delivered,
        captures: &watch::Sender<CancellationToken>,
    ) -> Result<Ended, CaptureError> {
        let stop = assignment.stop.child_token();
        captures.send_replace(stop.clone());
        let mut config = assignment.config.clone();
        let connector = config.borrow_and_update().clone();
        self.finish_restarts(&connector.work).await?;
        let place = lifecycle::journal_place(&connector.work);
        let owner = assignment.ownership.producer_owner();
        let (mut journal, mut progress) =
            Journal::<Progress>::take_over(self.client.clone(), place, owner.clone()).await?;
        note_lost_changes(&self.client, &mut journal, &mut progress).await?;
        if progress.add_owner(owner.token) {
            journal.request_snapshot();
            journal.save(&progress).await?;
        }
        report.note_slot(progress.own_slot());
        report.verifications().restore(&progress.verified);
        if connector.work.is_paused {
            report.note_paused(connector.work.version);
            let watching = paused::watch_log(&connector, context, report);
            return tokio::select! {
                ended = wait(&mut config, &stop) => Ok(ended),
                error = watching => Err(error),
            };
        }
        if let Some(reason) = connector.owner.refusal {
            return Err(CaptureError::Denied {
                reason,
                topic: None,
            });
        }
        let (settings, source) = resolve::resolve(&connector, context, &report.slot()).await?;
        watch_expiry(&connector.work.name, &source.tls, report).await;
        let watching = keep_watching(connector.work.name.clone(), source.tls.clone(), report);
        // The creation of a slot can take long.
        let reconfigured = wait_for_restart(connector.clone(), config.clone());
        let starting = Capture::start(StartOptions {
            context: context.clone(),
            connector,
            owner,
            delivered: delivered.clone(),
            settings,
            source,
            config,
            journal,
            progress,
            report: report.clone(),
        });
        let _end = stop.clone().drop_guard();
        let capturing = Box::pin(async move {
            let capture = tokio::select! {
                () = stop.cancelled() => return Ok(Ended::Stopped),
                () = reconfigured => return Ok(Ended::Configured),
                capture = starting => capture?,
            };
            Box::pin(capture.run(&stop)).await
        });
        tokio::select! {
            ended = on_own_thread(capturing) => ended,
            never = watching => match never {},
        }
    }

    fn context(&self) -> Context {
        self.config.context(self.client.clone())
    }

    /// The start that follows fulfils these requests.
    async fn finish_restarts(&self, connector: &ConnectorDescription) -> Result<(), ClientError> {
        for (number, request) in &connector.requests {
            if *request == ConnectorRequest::Restart {
                let admin = self.client.admin();
                admin
                    .finish_connector_request(&connector.name, *number)
                    .await?;
            }
        }
        Ok(())
    }
}

/// Reports an error that is retried, and checks the log that the database keeps meanwhile.
async fn watch_after(
    ended: Result<Ended, CaptureError>,
    connector: &OwnedConnector,
    context: &Context,
    report: &Report,
) -> Result<Ended, CaptureError> {
    let (phase, reason) = match &ended {
        Err(CaptureError::Transient(reason)) => (ConnectorPhase::Failing, reason),
        Err(CaptureError::Permanent(reason) | CaptureError::Denied { reason, .. }) => {
            (ConnectorPhase::Stopped, reason)
        }
        Ok(_) | Err(CaptureError::DropSlot | CaptureError::Lost(_)) => return ended,
    };
    paused::report_end(connector, context, report, phase, reason).await?;
    ended
}

/// Drops the slot, because the database would otherwise run out of disk space. Returns whether that has succeeded.
async fn stop_without_slot(connector: &OwnedConnector, context: &Context, report: &Report) -> bool {
    let released = release_log(connector, context, report).await;
    match &released {
        Ok(()) => report.set_phase(ConnectorPhase::Stopped, &CaptureError::DropSlot.to_string()),
        Err(cause) => {
            let detail = format!("cannot drop the replication slot: {cause}");
            report.set_phase(ConnectorPhase::Failing, &detail);
        }
    }
    released.is_ok()
}

async fn release_log(
    connector: &OwnedConnector,
    context: &Context,
    report: &Report,
) -> Result<(), CaptureError> {
    let slot = report.slot();
    let (session, settings) = resolve::connect(connector, context, &slot).await?;
    if setup::is_here(&session, &slot).await? {
        setup::drop_slot(&session, resolve::own_name(&settings, &slot)).await?;
    }
    Ok(())
}

/// Waits for a configuration with which a capture has to start again.
async fn wait_for_restart(connector: OwnedConnector, mut config: watch::Receiver<OwnedConnector>) {
    let restarts = |new: &OwnedConnector| needs_restart(&connector.work, &connector.owner, new);
    let is_closed = config.wait_for(restarts).await.is_err();
    if is_closed {
        std::future::pending::<()>().await;
    }
}

/// Waits for another configuration.
async fn wait(config: &mut watch::Receiver<OwnedConnector>, stop: &CancellationToken) -> Ended {
    tokio::select! {
        () = stop.cancelled() => Ended::Stopped,
        _ = config.changed() => Ended::Configured,
    }
}

/// Waits for a change of the connector or of its owner's rights. Without a timeout, the slot is gone, and only a change of
/// the connector itself starts it again.
async fn is_changed_within(
    timeout: Duration,
    config: &mut watch::Receiver<OwnedConnector>,
    stop: &CancellationToken,
    known: &ConnectorDescription,
) -> bool {
    let changing = async {
        while wait(config, stop).await == Ended::Configured {
            let is_closed = config.has_changed().is_err();
            if timeout != Duration::MAX || is_closed || config.borrow().work != *known {
                return true;
            }
        }
        false
    };
    tokio::time::timeout(timeout, changing)
        .await
        .unwrap_or(false)
}

impl Work for Connectors {
    type Config = OwnedConnector;

    async fn run(self: Arc<Self>, assignment: Assignment<OwnedConnector>) {
        Box::pin(self.serve(assignment, None)).await;
    }

    fn progress_topic(connector: &OwnedConnector) -> Option<flotilla_client::TopicName> {
        Some(connector_progress_topic(&connector.work.name))
    }

    async fn show_parked(&self, assignment: Assignment<OwnedConnector>, reason: String) {
        Box::pin(self.serve(assignment, Some(reason))).await;
    }
}

impl Connectors {
    /// Reports and answers questions, and captures unless there is a reason for which the connector is parked.
    async fn serve(&self, assignment: Assignment<OwnedConnector>, parked: Option<String>) {
        let name = assignment.config.borrow().work.name.clone();
        let clock = Arc::clone(&self.config.clock);
        let ownership = Arc::clone(&assignment.ownership);
        let report = Report::new(
            Arc::clone(&ownership),
            clock,
            self.config.node,
            name.to_string(),
        );
        let context = self.context();
        let captures = Arc::new(watch::Sender::default());
        let questions = Questions {
            ownership,
            config: assignment.config.clone(),
            context: context.clone(),
            report: report.clone(),
            captures: Arc::clone(&captures),
        };
        let working = async {
            match &parked {
                None => {
                    self.capture_all(&assignment, &context, &report, &captures)
                        .await
                }
                Some(reason) => {
                    self.stay_parked(&assignment, &context, &report, reason)
                        .await
                }
            }
        };
        tokio::select! {
            () = report.clone().repeat() => {}
            () = questions.serve() => {}
            () = lifecycle::finish_deletion(assignment.config.clone(), &context, &report) => {}
            () = working => {}
        }
    }

    /// Only finds out which slot belongs to the connector, so that it can be watched and dropped.
    async fn stay_parked(
        &self,
        assignment: &Assignment<OwnedConnector>,
        context: &Context,
        report: &Report,
        reason: &str,
    ) {
        let detail = format!(
            "{reason}; the database keeps its log: change or delete the connector, or restart it to try at once"
        );
        report.set_phase(ConnectorPhase::Stopped, &detail);
        let connector = assignment.config.borrow().work.clone();
        let place = lifecycle::journal_place(&connector);
        loop {
            let (client, owner) = (self.client.clone(), assignment.ownership.producer_owner());
            match Journal::<Progress>::take_over(client, place.clone(), owner).await {
                Ok((_, progress)) => break report.note_slot(progress.own_slot()),
                Err(_) => tokio::time::sleep(RETRY_DELAY_MAX).await,
            }
        }
        loop {
            let connector = assignment.config.borrow().clone();
            let watched = paused::report_end(
                &connector,
                context,
                report,
                ConnectorPhase::Stopped,
                &detail,
            )
            .await;
            if watched.is_err() && stop_without_slot(&connector, context, report).await {
                return std::future::pending().await;
            }
            tokio::time::sleep(RETRY_DELAY_MAX).await;
        }
    }

    /// Restarts the capture until the assignment ends. A database can be corrected at any time, so all errors are retried, with
    /// growing delays.
    async fn capture_all(
        &self,
        assignment: &Assignment<OwnedConnector>,
        context: &Context,
        report: &Report,
        captures: &watch::Sender<CancellationToken>,
    ) {
        let mut retry_delay = RetryDelay::new();
        let delivered = Delivered::default();
        let mut config = assignment.config.clone();
        while !assignment.stop.is_cancelled() {
            let known = config.borrow_and_update().work.clone();
            let started = Instant::now();
            let capturing = self.capture(assignment, context, report, &delivered, captures);
            let ended = match Box::pin(capturing).await {
                Err(CaptureError::Denied { topic, .. }) => {
                    let waiting =
                        paused::wait_for_rights(&mut config, &known, topic, context, report);
                    let waited = assignment.stop.run_until_cancelled(Box::pin(waiting)).await;
                    waited.map_or(Ok(Ended::Stopped), |waited| {
                        waited.map(|()| Ended::Configured)
                    })
                }
                ended => ended,
            };
            retry_delay.note_end(started, report.is_running());
            let connector = config.borrow().clone();
            let ended = Box::pin(watch_after(ended, &connector, context, report)).await;
            let waits_for = match ended {
                Ok(Ended::Configured) => Duration::ZERO,
                Ok(Ended::Stopped) if assignment.stop.is_cancelled() => return,
                Ok(Ended::Stopped) if report.is_slot_dropped() => {
                    report.set_phase(ConnectorPhase::Stopped, "the replication slot was dropped");
                    Duration::MAX
                }
                // It should have been dropped.
                Ok(Ended::Stopped) => retry_delay.get(),
                Err(CaptureError::Lost(error)) => {
                    tracing::warn!(connector = %config.borrow().work.name, %error, "another node has taken over");
                    return;
                }
                Err(CaptureError::Transient(_)) => retry_delay.after_transient_error(),
                Err(CaptureError::Permanent(_) | CaptureError::Denied { .. }) => retry_delay.get(),
                Err(CaptureError::DropSlot) => {
                    if stop_without_slot(&connector, context, report).await {
                        Duration::MAX
                    } else {
                        retry_delay.get()
                    }
                }
            };
            if waits_for.is_zero()
                || is_changed_within(waits_for, &mut config, &assignment.stop, &known).await
            {
                report.set_phase(ConnectorPhase::Starting, "");
                retry_delay.reset();
            } else {
                retry_delay.double();
            }
        }
    }
}
