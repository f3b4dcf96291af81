//! One node: its directory, its disk, its ports and, while it runs, its process.

mod id;
pub(crate) mod log;
mod ports;
mod process;
pub(crate) mod readiness;
mod settings;

use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::clock::{Clock, ClockError};
use crate::cpu::{CpuError, CpuQuota};
use crate::disk::Disk;
use process::Process;

pub use id::NodeId;
pub use ports::Ports;
pub(crate) use settings::{Advertised, NodeOrigin, Settings};

/// File in the directory of a node that contains the ID of its process.
pub(crate) const PROCESS_ID_FILE: &str = "process";
const LOG_FILE: &str = "log";
const SETTINGS_FILE: &str = "flotilla.toml";
const CLOCK_FILE: &str = "clock";

/// Time limit for a node to stop after it was asked to.
const STOP_LIMIT: Duration = Duration::from_secs(20);
/// Time limit for a paused process to stand still. It is only exceeded if the disk hangs.
const STANDSTILL_LIMIT: Duration = Duration::from_secs(1);
/// Time limit to find a node while it writes. A node under load writes within this time.
const WRITING_LIMIT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(5);
/// Interval between two readiness checks.
const ASK_INTERVAL: Duration = Duration::from_millis(25);
/// Number of log lines that are shown with an error.
const TAIL_LINES: usize = 30;

pub struct Node {
    id: NodeId,
    directory: PathBuf,
    binary: PathBuf,
    ports: Ports,
    start_count: u32,
    // Fields are dropped in this order: the process must end before its disk is unmounted.
    process: Option<Process>,
    disk: Disk,
    /// The node's own clock, if it has one.
    clock: Option<Clock>,
    /// Present while the CPU time of the node is limited.
    quota: Option<CpuQuota>,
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

/// Errors of operations on a node.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error("node {node}: cannot {what}")]
    System {
        node: NodeId,
        what: &'static str,
        source: io::Error,
    },
    #[error("node {0} runs already")]
    Runs(NodeId),
    #[error("node {0} does not run")]
    DoesNotRun(NodeId),
    #[error("node {node} has ended by itself: {status}\n{log}")]
    Ended {
        node: NodeId,
        status: ExitStatus,
        log: String,
    },
    #[error("node {node} is not ready after {limit:?}: {said}\n{log}")]
    NotReady {
        node: NodeId,
        limit: Duration,
        said: String,
        log: String,
    },
    #[error("the clock of node {node}")]
    Clock { node: NodeId, source: ClockError },
    #[error("the processor of node {node}")]
    Cpu { node: NodeId, source: CpuError },
    #[error("node {0} writes nothing")]
    Idle(NodeId),
    #[error("node {node} was asked to stop and did not\n{log}")]
    DoesNotStop { node: NodeId, log: String },
}

impl Node {
    pub(crate) fn new(
        id: NodeId,
        directory: PathBuf,
        binary: PathBuf,
        disk: Disk,
    ) -> Result<Self, NodeError> {
        let ports = Ports::find(id).map_err(|source| NodeError::System {
            node: id,
            what: "find free ports",
            source,
        })?;
        Ok(Self {
            id,
            directory,
            binary,
            ports,
            start_count: 0,
            process: None,
            disk,
            clock: None,
            quota: None,
        })
    }

    /// Gives the node its own clock, which it uses from its next start on.
    pub(crate) fn take_clock(&mut self) -> Result<(), NodeError> {
        let clock = Clock::new(self.directory.join(CLOCK_FILE));
        let node = self.id;
        self.clock = Some(clock.map_err(|source| NodeError::Clock { node, source })?);
        Ok(())
    }

    /// Sets the node's own clock this many seconds ahead of this machine. A negative value sets it behind. The node
    /// must be running with this clock.
    pub fn set_clock(&mut self, seconds_ahead: i64) -> Result<(), NodeError> {
        let process = self.running()?.id();
        let clock = self.clock.as_ref().ok_or(ClockError::Shared);
        let set = clock.and_then(|clock| {
            clock.check_loaded(process)?;
            clock.set(seconds_ahead)
        });
        let node = self.id;
        set.map_err(|source| NodeError::Clock { node, source })
    }

    /// Resets the node's own clock to the time of this machine, even if the node does not run. Has no effect if the
    /// node has no clock of its own.
    pub fn correct_clock(&mut self) -> Result<(), NodeError> {
        let node = self.id;
        match &self.clock {
            Some(clock) => clock
                .set(0)
                .map_err(|source| NodeError::Clock { node, source }),
            None => Ok(()),
        }
    }

    /// Limits the CPU time of the process to a percentage of one processor until [`feed`](Self::feed). The limit also
    /// applies after a restart.
    pub fn starve(&mut self, percent: u32) -> Result<(), NodeError> {
        let node = self.id;
        let process = self.running()?.id();
        let quota = CpuQuota::new(&self.directory, percent)
            .and_then(|quota| quota.admit(process).map(|()| quota));
        self.quota = Some(quota.map_err(|source| NodeError::Cpu { node, source })?);
        Ok(())
    }

    /// Removes the limit of the CPU time.
    pub fn feed(&mut self) {
        self.quota = None;
    }

    /// Checks whether the CPU time of nodes can be limited here. If not, the error contains the reason.
    pub fn can_be_starved() -> Result<(), CpuError> {
        CpuQuota::can_be_set()
    }

    pub(crate) fn configure(
        &self,
        advertised: Advertised,
        cluster: NodeOrigin,
        more: &[(String, String)],
    ) -> Result<(), NodeError> {
        let settings = Settings {
            id: self.id,
            data: self.data_directory().display().to_string(),
            ports: self.ports,
            advertised,
            cluster,
            more: more.to_vec(),
        };
        let file = self.directory.join(SETTINGS_FILE);
        let written = fs::write(file, settings.to_toml());
        written.map_err(self.system("write its settings"))
    }

    pub fn id(&self) -> NodeId {
        self.id
    }

    /// The addresses that the node itself listens on, behind the proxy.
    pub fn ports(&self) -> Ports {
        self.ports
    }

    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    pub fn disk_mut(&mut self) -> &mut Disk {
        &mut self.disk
    }

    pub fn data_directory(&self) -> PathBuf {
        self.disk.path().join("data")
    }

    pub fn log_file(&self) -> PathBuf {
        self.directory.join(LOG_FILE)
    }

    /// `None` if the node does not run.
    pub fn process_id(&self) -> Option<u32> {
        self.process.as_ref().map(Process::id)
    }

    /// Number of restarts.
    pub fn restart_count(&self) -> u32 {
        self.start_count.saturating_sub(1)
    }

    pub fn status(&mut self) -> Status {
        let Some(process) = &mut self.process else {
            return Status::Down;
        };
        match process.end() {
            Ok(Some(status)) => Status::Ended(status),
            _ if process.is_paused() => Status::Paused,
            _ => Status::Up,
        }
    }

    /// Whether the process exists and has not ended. This includes a paused process.
    pub fn is_alive(&mut self) -> bool {
        matches!(self.status(), Status::Up | Status::Paused)
    }

    /// Starts the node. Does not wait until it is ready.
    pub fn start(&mut self) -> Result<(), NodeError> {
        if self.is_alive() {
            return Err(NodeError::Runs(self.id));
        }
        self.process = None;
        let clock = self.clock.as_ref().map(Clock::environment);
        let process = Process::start(
            &self.binary,
            &self.directory,
            &self.log_file(),
            clock.into_iter().flatten(),
        );
        let process = process.map_err(self.system("start its process"))?;
        if let Some(quota) = &self.quota {
            let admitted = quota.admit(process.id());
            admitted.map_err(|source| NodeError::Cpu {
                node: self.id,
                source,
            })?;
        }
        let id = process.id().to_string();
        self.process = Some(process);
        self.start_count += 1;
        let written = fs::write(self.directory.join(PROCESS_ID_FILE), id);
        written.map_err(self.system("write down its process"))
    }

    /// Kills the process, even if it is paused. Has no effect if it does not run.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Sends SIGKILL without waiting for the end.
    pub(crate) fn begin_kill(&mut self) {
        if let Some(process) = &mut self.process {
            process.begin_kill();
        }
    }

    /// Pauses the process (SIGSTOP).
    pub fn pause(&mut self) -> Result<(), NodeError> {
        let paused = self.running()?.pause();
        paused.map_err(self.system("pause its process"))
    }

    /// Resumes a paused process (SIGCONT).
    pub fn resume(&mut self) -> Result<(), NodeError> {
        let resumed = self.running()?.resume();
        resumed.map_err(self.system("resume its process"))
    }

    /// Waits until all threads of a paused process have stopped.
    pub(crate) async fn wait_for_standstill(&self) {
        let limit = Instant::now() + STANDSTILL_LIMIT;
        while let Some(process) = &self.process {
            if process.stands_still() || Instant::now() > limit {
                return;
            }
            sleep(PAUSE).await;
        }
    }

    /// Pauses the process while it waits for a write to its disk.
    pub(crate) async fn pause_while_writing(&mut self) -> Result<(), NodeError> {
        let limit = Instant::now() + WRITING_LIMIT;
        while Instant::now() < limit {
            self.pause()?;
            let caught = Instant::now() + STANDSTILL_LIMIT / 10;
            while Instant::now() < caught {
                if self.running()?.waits_for_disk() {
                    return Ok(());
                }
                if self.running()?.stands_still() {
                    break;
                }
                sleep(PAUSE).await;
            }
            self.resume()?;
            sleep(PAUSE).await;
        }
        Err(NodeError::Idle(self.id))
    }

    /// Asks the node to stop (SIGTERM), and waits until it has stopped.
    pub async fn stop(&mut self) -> Result<ExitStatus, NodeError> {
        let limit = Instant::now() + STOP_LIMIT;
        while self.running()?.is_starting() && Instant::now() < limit {
            sleep(PAUSE).await;
        }
        let asked = self.running()?.ask_to_stop();
        asked.map_err(self.system("ask its process to stop"))?;
        loop {
            let ended = self.running()?.end();
            if let Some(status) = ended.map_err(self.system("look after its process"))? {
                self.process = None;
                return Ok(status);
            }
            if Instant::now() > limit {
                return Err(NodeError::DoesNotStop {
                    node: self.id,
                    log: self.log_tail(TAIL_LINES),
                });
            }
            sleep(PAUSE).await;
        }
    }

    /// Waits until the node reports that it is ready. The request does not go through the proxy.
    pub async fn wait_ready(&mut self, limit: Duration) -> Result<(), NodeError> {
        let end = Instant::now() + limit;
        loop {
            let said = match readiness::ask(self.ports.http).await {
                Ok(()) => return Ok(()),
                Err(said) => said,
            };
            match self.status() {
                Status::Up | Status::Paused => {}
                Status::Down => return Err(NodeError::DoesNotRun(self.id)),
                Status::Ended(status) => {
                    return Err(NodeError::Ended {
                        node: self.id,
                        status,
                        log: self.log_tail(TAIL_LINES),
                    });
                }
            }
            if Instant::now() > end {
                return Err(NodeError::NotReady {
                    node: self.id,
                    limit,
                    said,
                    log: self.log_tail(TAIL_LINES),
                });
            }
            sleep(ASK_INTERVAL).await;
        }
    }

    /// The complete log of the node, across all its starts.
    pub fn log(&self) -> String {
        let bytes = fs::read(self.log_file()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    pub fn log_tail(&self, line_count: usize) -> String {
        log::tail(&self.log(), line_count)
    }

    /// Locations and messages of all panics of the node, across all its starts.
    pub fn panics(&self) -> Vec<String> {
        log::panics(&self.log())
    }

    fn running(&mut self) -> Result<&mut Process, NodeError> {
        let process = self.process.as_mut();
        process.ok_or(NodeError::DoesNotRun(self.id))
    }

    fn system(&self, what: &'static str) -> impl FnOnce(io::Error) -> NodeError + use<> {
        let node = self.id;
        move |source| NodeError::System { node, what, source }
    }
}
