//! Stop signals: SIGTERM, SIGINT, or the end of stdin under a supervisor.

use std::io::{self, Read, Write};
use std::thread;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;

use crate::exit::ServerExit;

/// Receives the stop signals. The first one stops the node gracefully, the second one immediately.
pub(crate) struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
    /// Present if a supervisor started this process.
    supervisor: Option<mpsc::Receiver<()>>,
}

impl StopSignals {
    /// Installs the signal handlers. Under a supervisor, the end of stdin is also a stop signal, so that the node stops
    /// when the supervisor ends.
    pub(crate) fn listen(supervised: bool) -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            supervisor: supervised.then(watch_stdin).transpose()?,
        })
    }

    /// Waits for a stop signal. Cancel safe.
    pub(crate) async fn stop(&mut self) {
        let supervisor = async {
            match &mut self.supervisor {
                Some(supervisor) => supervisor.recv().await,
                None => std::future::pending().await,
            }
        };
        let order = tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
            _ = supervisor => {
                self.supervisor = None;
                "the supervisor"
            }
        };
        tracing::info!(order, "received a stop signal");
    }

    /// Waits for a second stop signal and ends the process. Acknowledged records are always on disk. The only effect is
    /// a longer next start.
    pub(crate) async fn stop_at_once(&mut self) {
        self.stop().await;
        tracing::warn!("received a second stop signal: not waiting for requests in progress");
        std::process::exit(i32::from(ServerExit::Interrupted.code()));
    }

    /// Where to report that the node is ready.
    pub(crate) fn audience(&self) -> Audience {
        if self.supervisor.is_some() {
            Audience::Supervisor
        } else {
            Audience::Log
        }
    }
}

/// Where to report that the node is ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audience {
    Log,
    /// A process that reads the stdout of this one.
    Supervisor,
}

impl Audience {
    pub(crate) fn announce_ready(self) {
        tracing::info!("ready");
        if self == Self::Supervisor {
            let mut stdout = io::stdout().lock();
            // If the supervisor has ended, stdin ends and stops the node.
            let _ = stdout.write_all(b"ready\n").and_then(|()| stdout.flush());
        }
    }
}

/// Starts a thread that reads stdin and drops the sender at its end. The stdin of the tokio runtime would prevent the
/// process from ending.
fn watch_stdin() -> io::Result<mpsc::Receiver<()>> {
    let (alive, end) = mpsc::channel(1);
    thread::Builder::new()
        .name("stdin".to_owned())
        .spawn(move || {
            let mut ignored = [0; 64];
            while matches!(io::stdin().read(&mut ignored), Ok(1..)) {}
            drop(alive);
        })?;
    Ok(end)
}
