//! Keeps the warnings about the server up to date while a capture runs.

use std::sync::Arc;
use std::time::Duration;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::admin::ConnectorFinding;
use flotilla_postgres::{INVALID_BYTE_BASE, PostgresError, Session, Source};
use flotilla_worker::spawn_child;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::{failover, standby};
use crate::finding::warning;
use crate::setup;

const INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct ServerWatch {
    source: Source,
    encoding: String,
    warnings: watch::Receiver<Vec<ConnectorFinding>>,
    /// A task with its own connections, because a standby that does not respond must not delay the capture. `None` if
    /// the warnings cannot change.
    _checking: Option<AbortOnDropHandle<()>>,
}

impl ServerWatch {
    pub(crate) async fn start(
        session: &Session,
        source: &Source,
        settings: &Arc<ConnectorSettings>,
    ) -> Result<Self, PostgresError> {
        let slot = setup::find_slot(session, &settings.slot).await?;
        let can_change = session.server().is_standby || slot.is_some_and(|slot| slot.is_failover);
        let (sender, receiver) = watch::channel(Vec::new());
        let checking = if can_change {
            let checking = check_regularly(source.clone(), Arc::clone(settings), sender);
            Some(spawn_child(checking))
        } else {
            sender.send_replace(Box::pin(warnings(session, source, settings)).await?);
            None
        };
        Ok(Self {
            source: source.clone(),
            encoding: session.server().encoding.clone(),
            warnings: receiver,
            _checking: checking,
        })
    }

    /// Empty if there is nothing to warn of.
    pub(crate) fn warning(&self) -> String {
        let warnings = self.warnings.borrow();
        let warnings = warnings.iter().map(|finding| finding.message.clone());
        let invalid = self.source.has_invalid_bytes().then(|| {
            format!(
                "the database, whose encoding is {}, has sent bytes that are no characters: events have U+{INVALID_BYTE_BASE:X} \
                 plus the byte in their place",
                self.encoding
            )
        });
        warnings.chain(invalid).collect::<Vec<_>>().join("; ")
    }
}

async fn check_regularly(
    source: Source,
    settings: Arc<ConnectorSettings>,
    sender: watch::Sender<Vec<ConnectorFinding>>,
) {
    loop {
        let checking = async {
            let session = Session::connect(&source).await?;
            warnings(&session, &source, &settings).await
        };
        sender.send_replace(Box::pin(checking).await.unwrap_or_else(|error| {
            vec![warning(format!("cannot check the standbys: {error}"), "")]
        }));
        tokio::time::sleep(INTERVAL).await;
    }
}

/// The warnings that both the state and the doctor show.
pub(super) async fn warnings(
    session: &Session,
    source: &Source,
    settings: &ConnectorSettings,
) -> Result<Vec<ConnectorFinding>, PostgresError> {
    let mut findings = failover::warnings(session, source, settings).await?;
    if session.server().is_standby {
        findings.extend(standby::warnings(session).await?);
    }
    Ok(findings)
}
