//! SIGHUP reloads the certificates. Without a handler, the signal would end the process.

use std::io;
use std::sync::Arc;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;

pub(crate) struct ReloadSignal(Signal);

impl ReloadSignal {
    /// Installs the signal handler.
    pub(crate) fn listen() -> io::Result<Self> {
        signal(SignalKind::hangup()).map(Self)
    }

    /// Reloads the certificates at each signal. Other settings need a restart.
    pub(super) async fn reload_on_signal(mut self, certificates: Option<Arc<Notify>>) {
        while self.0.recv().await.is_some() {
            match &certificates {
                Some(certificates) => {
                    tracing::info!("SIGHUP: reloading the certificates");
                    certificates.notify_one();
                }
                None => {
                    tracing::info!("SIGHUP: nothing to reload; changed settings need a restart")
                }
            }
        }
    }
}
