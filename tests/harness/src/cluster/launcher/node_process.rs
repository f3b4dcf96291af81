//! The process of a node, across all its starts.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use flotilla_client::ClientTls;
use tokio::time::{Instant, sleep};

use super::output::Output;
use super::process::Process;
use super::{log, readiness};

const LOG_FILE: &str = "log";
const SETTINGS_FILE: &str = "flotilla.toml";

/// Timeout for a node to stop after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// Interval between two looks at the state of the process.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Interval between two readiness checks.
const READINESS_INTERVAL: Duration = Duration::from_millis(20);
/// Number of log lines that are shown with an error.
const TAIL_LINES: usize = 30;

/// Runs a node in a directory that contains its settings and its log. Dropping it kills the process.
#[derive(Debug)]
pub struct NodeProcess {
    node: u64,
    directory: PathBuf,
    output: Output,
    process: Option<Process>,
}

/// Status of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// Not started, or ended by this program.
    Down,
    Up,
    Paused,
    /// The process has ended by itself.
    Ended(ExitStatus),
}

/// Errors of operations on the process of a node.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    #[error("node {node}: cannot {what}")]
    System {
        node: u64,
        what: &'static str,
        source: io::Error,
    },
    #[error("node {0} runs already")]
    AlreadyRunning(u64),
    #[error("node {0} does not run")]
    NotRunning(u64),
    #[error("node {node} has ended by itself: {status}\n{log}")]
    Ended {
        node: u64,
        status: ExitStatus,
        log: String,
    },
    #[error("node {node} is not ready after {timeout:?}: {said}\n{log}")]
    NotReady {
        node: u64,
        timeout: Duration,
        said: String,
        log: String,
    },
    #[error("node {node} was asked to stop and did not\n{log}")]
    DoesNotStop { node: u64, log: String },
    #[error("node {node} has not ended after {timeout:?}")]
    DoesNotEnd { node: u64, timeout: Duration },
}

impl NodeProcess {
    /// Does not start the process. `directory` must exist.
    pub fn new(node: u64, directory: PathBuf) -> Self {
        Self {
            node,
            directory,
            output: Output::default(),
            process: None,
        }
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Replaces the settings file. It applies from the next start.
    pub fn write_settings(&self, toml: &str) -> Result<(), ProcessError> {
        let written = fs::write(self.directory.join(SETTINGS_FILE), toml);
        written.map_err(self.system("write its settings"))
    }

    /// Starts the server with these additional environment variables, and returns the ID of its process. Does not wait
    /// until it is ready.
    pub fn start(
        &mut self,
        binary: &Path,
        environment: impl IntoIterator<Item = (&'static str, OsString)>,
    ) -> Result<u32, ProcessError> {
        if self.is_alive() {
            return Err(ProcessError::AlreadyRunning(self.node));
        }
        self.process = None;
        let log = self.output.open(&self.log_file());
        let process = log.and_then(|log| Process::start(binary, &self.directory, log, environment));
        let process = process.map_err(self.system("start its process"))?;
        Ok(self.process.insert(process).id())
    }

    /// Nobody reads the output of a process that starts while this is set, until it is cleared.
    pub fn set_output_stalled(&self, is_stalled: bool) {
        self.output.set_stalled(is_stalled);
    }

    /// The ID of the process. `None` if the status is [`Status::Down`].
    pub fn id(&self) -> Option<u32> {
        self.process.as_ref().map(Process::id)
    }

    pub fn status(&self) -> Status {
        let Some(process) = &self.process else {
            return Status::Down;
        };
        match process.exit_status() {
            Ok(Some(status)) => Status::Ended(status),
            _ if process.is_paused() => Status::Paused,
            _ => Status::Up,
        }
    }

    /// Whether the process exists and has not ended. This includes a paused process.
    pub fn is_alive(&self) -> bool {
        matches!(self.status(), Status::Up | Status::Paused)
    }

    /// Whether the kernel has stopped all threads, which happens shortly after a pause. Also true without a process.
    pub fn is_stopped(&self) -> bool {
        self.process.as_ref().is_none_or(Process::is_stopped)
    }

    /// Whether a thread is in an uninterruptible wait, usually for a disk, and all others have stopped.
    pub fn waits_for_disk(&self) -> bool {
        self.process.as_ref().is_some_and(Process::waits_for_disk)
    }

    /// Kills the process, even if it is paused, and waits until it has ended. Has no effect if it does not run.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Sends SIGKILL without waiting for the end. Has no effect if the process does not run.
    pub fn begin_kill(&mut self) {
        if let Some(process) = &mut self.process {
            process.begin_kill();
        }
    }

    /// Pauses the process (SIGSTOP).
    pub fn pause(&mut self) -> Result<(), ProcessError> {
        let paused = self.running()?.pause();
        paused.map_err(self.system("pause its process"))
    }

    /// Resumes a paused process (SIGCONT).
    pub fn resume(&mut self) -> Result<(), ProcessError> {
        let resumed = self.running()?.resume();
        resumed.map_err(self.system("resume its process"))
    }

    /// Asks the node to stop (SIGTERM), and waits until it has stopped.
    pub async fn stop(&mut self) -> Result<ExitStatus, ProcessError> {
        let deadline = Instant::now() + STOP_TIMEOUT;
        while self.running()?.is_starting() && Instant::now() < deadline {
            // Another process cannot notify this one, so it is polled.
            sleep(POLL_INTERVAL).await;
        }
        let signaled = self.running()?.terminate();
        signaled.map_err(self.system("ask its process to stop"))?;
        let status = self.wait_until(deadline).await?;
        status.ok_or_else(|| ProcessError::DoesNotStop {
            node: self.node,
            log: self.log_tail(TAIL_LINES),
        })
    }

    /// Waits until the process ends, for any reason.
    pub async fn wait_for_end(&mut self, timeout: Duration) -> Result<ExitStatus, ProcessError> {
        let node = self.node;
        let status = self.wait_until(Instant::now() + timeout).await?;
        status.ok_or(ProcessError::DoesNotEnd { node, timeout })
    }

    /// Waits until the node reports on its HTTP port that it is ready. Fails early if the process does not run.
    pub async fn wait_ready(
        &self,
        http: SocketAddr,
        tls: Option<&ClientTls>,
        timeout: Duration,
    ) -> Result<(), ProcessError> {
        let (node, deadline) = (self.node, Instant::now() + timeout);
        while let Err(said) = readiness::check(http, tls).await {
            match self.status() {
                Status::Up | Status::Paused => {}
                Status::Down => return Err(ProcessError::NotRunning(node)),
                Status::Ended(status) => {
                    let log = self.log_tail(TAIL_LINES);
                    return Err(ProcessError::Ended { node, status, log });
                }
            }
            if Instant::now() > deadline {
                let log = self.log_tail(TAIL_LINES);
                return Err(ProcessError::NotReady {
                    node,
                    timeout,
                    said,
                    log,
                });
            }
            // Another process cannot notify this one, so it is polled.
            sleep(READINESS_INTERVAL).await;
        }
        Ok(())
    }

    pub fn log_file(&self) -> PathBuf {
        self.directory.join(LOG_FILE)
    }

    /// The complete log of the node, across all its starts.
    pub fn log(&self) -> String {
        let bytes = fs::read(self.log_file()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    pub fn log_tail(&self, line_count: usize) -> String {
        log::tail(&self.log(), line_count)
    }

    /// Waits for the end of the process. `None` if it still runs at the deadline.
    async fn wait_until(&mut self, deadline: Instant) -> Result<Option<ExitStatus>, ProcessError> {
        loop {
            let ended = self.running()?.exit_status();
            if let Some(status) = ended.map_err(self.system("look after its process"))? {
                self.process = None;
                return Ok(Some(status));
            }
            if Instant::now() > deadline {
                return Ok(None);
            }
            // Another process cannot notify this one, so it is polled.
            sleep(POLL_INTERVAL).await;
        }
    }

    fn running(&mut self) -> Result<&mut Process, ProcessError> {
        let process = self.process.as_mut();
        process.ok_or(ProcessError::NotRunning(self.node))
    }

    fn system(&self, what: &'static str) -> impl FnOnce(io::Error) -> ProcessError + use<> {
        let node = self.node;
        move |source| ProcessError::System { node, what, source }
    }
}
