//! Watches the expiry of a connector's certificates.

use std::convert::Infallible;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_net::TlsError;
use flotilla_net::expiry::{Bundle, ExpiryWatch, Purpose};
use flotilla_postgres::{TlsMode, TlsSettings};
use flotilla_types::{ErrorChain, WorkName};

use crate::report::Report;

/// Each new connection reads the files, so they can be replaced while the connector runs.
const READ_INTERVAL: Duration = Duration::from_secs(60);

/// Reads the files. The report keeps the watch, so that it outlasts a failed attempt.
pub(crate) async fn watch_expiry(connector: &WorkName, tls: &TlsSettings, report: &Report) {
    if matches!(tls.mode, TlsMode::Disable) {
        return report.set_expiry_watch(None);
    }
    match read(connector, tls).await {
        Ok(watch) => report.set_expiry_watch(Some(watch)),
        Err(error) => {
            tracing::warn!(%connector, error = %ErrorChain(&error), "cannot read the expiry of a certificate");
        }
    }
}

pub(crate) async fn keep_watching(
    connector: WorkName,
    tls: TlsSettings,
    report: &Report,
) -> Infallible {
    loop {
        tokio::time::sleep(READ_INTERVAL).await;
        watch_expiry(&connector, &tls, report).await;
    }
}

async fn read(connector: &WorkName, tls: &TlsSettings) -> Result<ExpiryWatch, TlsError> {
    let chain = tls.identity.as_ref().map(|identity| &identity.certificate);
    let chain = bundle("database.sslcert", chain).await?;
    let authorities = match tls.mode {
        // The server is not verified.
        TlsMode::Prefer => Bundle::default(),
        _ => bundle("database.sslrootcert", tls.authorities.as_ref()).await?,
    };
    let purpose = Purpose::Connector(connector.to_string());
    Ok(ExpiryWatch::of_client(purpose, &chain, &authorities))
}

async fn bundle(property: &'static str, file: Option<&PathBuf>) -> Result<Bundle, TlsError> {
    let Some(file) = file else {
        return Ok(Bundle::default());
    };
    match tokio::fs::read(file).await {
        Ok(bytes) => Bundle::parse(property, &bytes),
        Err(source) => Err(TlsError::Read {
            file: file.clone(),
            source,
        }),
    }
}
