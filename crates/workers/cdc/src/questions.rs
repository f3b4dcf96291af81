//! Replies to questions to the node that captures the changes of a connector.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flotilla_client::JobOwnership;
use flotilla_client::admin::ConnectorFinding;
use flotilla_protocol::{ConnectorQuestion, OffsetQuestion};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::access::OwnedConnector;
use crate::context::Context;
use crate::error::CaptureError;
use crate::progress::OwnSlot;
use crate::report::Report;
use crate::{doctor, lifecycle, publication, resolve, setup};

const RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct Questions {
    pub(crate) ownership: Arc<JobOwnership>,
    pub(crate) config: watch::Receiver<OwnedConnector>,
    pub(crate) context: Context,
    pub(crate) report: Report,
    /// Ends the capture that is running.
    pub(crate) captures: Arc<watch::Sender<CancellationToken>>,
}

impl Questions {
    /// Replies to questions until it is dropped.
    pub(crate) async fn serve(&self) {
        loop {
            let questions = match self.ownership.questions().await {
                Ok(questions) => questions,
                Err(error) => {
                    tracing::debug!(%error, "cannot get questions about a connector: trying again");
                    tokio::time::sleep(RETRY_DELAY).await;
                    continue;
                }
            };
            for question in questions {
                let reply = match ConnectorQuestion::from_bytes(&question.question) {
                    Some(ConnectorQuestion::Diagnose) => self.diagnose().await,
                    Some(ConnectorQuestion::Drop) => self.drop_slot().await.into(),
                    None => self.reply_to_other(&question.question).await,
                };
                if let Err(error) = self.ownership.answer(&question, reply).await {
                    tracing::debug!(%error, "a question about a connector was not answered");
                }
            }
        }
    }

    /// Offsets and verifications. The reply to an unknown question is empty.
    async fn reply_to_other(&self, question: &[u8]) -> Bytes {
        let Some(question) = OffsetQuestion::from_bytes(question) else {
            return self.report.verifications().reply(question);
        };
        let reply = lifecycle::reply(question, &self.config, &self.context, &self.report);
        Box::pin(reply).await.to_bytes()
    }

    async fn diagnose(&self) -> Bytes {
        let (connector, slot) = (self.config.borrow().clone(), self.report.slot());
        if let Some(refusal) = &connector.owner.refusal {
            return ConnectorFinding::to_answer(&[doctor::error(refusal.clone(), "")]);
        }
        let mut findings = match resolve::resolve(&connector, &self.context, &slot).await {
            Ok((settings, source)) => {
                let client = &self.context.client;
                let losses = self.report.losses();
                Box::pin(doctor::diagnose(
                    client, &connector, &source, &settings, &slot, losses,
                ))
                .await
            }
            Err(error) => vec![doctor::error(error.to_string(), "")],
        };
        findings.extend(self.report.gap().map(|gap| doctor::error(gap, "")));
        let marked = self.report.marked_tables_warning();
        findings.extend(marked.map(|warning| doctor::warning(warning, "")));
        let differences = self.report.verifications().warning();
        findings.extend(differences.map(|warning| doctor::error(warning, "")));
        ConnectorFinding::to_answer(&findings)
    }

    /// Returns its name if it is gone, and else the reason.
    async fn drop_publication(&self, slot: &OwnSlot) -> Result<String, String> {
        let connector = self.config.borrow().clone();
        let connected = resolve::connect(&connector, &self.context, slot).await;
        let (session, settings) =
            connected.map_err(|error| format!("its publication may be left: {error}"))?;
        self.captures.borrow().cancel();
        publication::drop_own(&session, &settings.publication).await?;
        Ok(settings.publication)
    }

    /// Drops the slot, and the publication if a connector has created it. Returns what was dropped.
    async fn drop_slot(&self) -> String {
        let Some(slot) = self.report.known_slot().await else {
            return "the connector is starting: try again in a moment".to_owned();
        };
        if !slot.is_own {
            let no_slot = "the connector has not created a replication slot";
            if slot.system.is_empty() {
                return format!("dropped nothing, because {no_slot}");
            }
            // The publication is created first. It must not stay because the server has refused the slot.
            return match self.drop_publication(&slot).await {
                Ok(publication) => format!("dropped publication {publication}; {no_slot}"),
                Err(reason) => format!("dropped nothing, because {no_slot}; {reason}"),
            };
        }
        let connector = self.config.borrow().clone();
        let dropped = async {
            let (session, settings) = resolve::connect(&connector, &self.context, &slot).await?;
            if !setup::is_here(&session, &slot).await? {
                return Ok(format!(
                    "dropped nothing, because replication slot {} belongs to another database cluster than the one that is \
                     configured now: drop it there with pg_drop_replication_slot",
                    resolve::own_name(&settings, &slot)
                ));
            }
            let name = resolve::own_name(&settings, &slot);
            if lifecycle::is_used_by_other_program(&session, name).await? {
                return Ok(format!(
                    "dropped nothing, because another program uses replication slot {name} now"
                ));
            }
            // The capture uses the slot. If it is not dropped, the capture starts again.
            self.captures.borrow().cancel();
            let mut parts = Vec::new();
            if setup::drop_slot(&session, name).await? {
                parts.push(format!("replication slot {name}"));
            }
            self.report.note_dropped_slot();
            let mut rest = String::new();
            match publication::drop_own(&session, &settings.publication).await {
                Ok(()) => parts.push(format!("publication {}", settings.publication)),
                Err(reason) => rest = format!("; {reason}"),
            }
            if parts.is_empty() {
                parts.push("nothing".to_owned());
            }
            Ok::<_, CaptureError>(format!("dropped {}{rest}", parts.join(" and ")))
        };
        dropped.await.unwrap_or_else(|error| error.to_string())
    }
}
