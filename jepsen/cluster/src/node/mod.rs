//! One node: its directory, its disk, its ports and, while it runs, its process.

mod id;
mod settings;

use std::fs;
use std::io;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use flotilla_harness::cluster::launcher::{
    NodeOrigin, NodeProcess, Ports, ProcessError, Status, log,
};
use tokio::process::Command;
use tokio::time::{Instant, sleep};

use crate::clock::{Clock, ClockError};
use crate::cpu::{CpuError, CpuQuota};
use crate::disk::Disk;

pub use id::NodeId;
pub(crate) use settings::{Advertised, Settings};

/// File in the directory of a node that contains the ID of its process.
pub(crate) const PROCESS_ID_FILE: &str = "process";
const CLOCK_FILE: &str = "clock";

/// Timeout for all threads of a paused process to stop. It is only exceeded if the disk hangs.
const STANDSTILL_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout to find a node while it writes. A node under load writes within this time.
const WRITING_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub struct Node {
    id: NodeId,
    binary: PathBuf,
    ports: Ports,
    zone: Option<u64>,
    start_count: u32,
    // Fields are dropped in this order: the process must end before its disk is unmounted.
    process: NodeProcess,
    disk: Disk,
    /// The node's own clock, if it has one.
    clock: Option<Clock>,
    /// Present while the CPU time of the node is limited.
    quota: Option<CpuQuota>,
}

/// Errors of operations on a node.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error(transparent)]
    Process(#[from] ProcessError),
    #[error("the clock of node {node}")]
    Clock { node: NodeId, source: ClockError },
    #[error("the processor of node {node}")]
    Cpu { node: NodeId, source: CpuError },
    #[error("node {0} writes nothing")]
    Idle(NodeId),
}

impl Node {
    pub(crate) fn new(
        id: NodeId,
        directory: PathBuf,
        binary: PathBuf,
        disk: Disk,
        zone: Option<u64>,
    ) -> Result<Self, NodeError> {
        let ports = Ports::find(id.address()).map_err(system(id, "find free ports"))?;
        Ok(Self {
            id,
            binary,
            ports,
            zone,
            start_count: 0,
            process: NodeProcess::new(id.get(), directory),
            disk,
            clock: None,
            quota: None,
        })
    }

    /// Gives the node its own clock, which it uses from its next start on.
    pub(crate) fn use_own_clock(&mut self) -> Result<(), NodeError> {
        let clock = Clock::new(self.process.directory().join(CLOCK_FILE));
        let node = self.id;
        self.clock = Some(clock.map_err(|source| NodeError::Clock { node, source })?);
        Ok(())
    }

    /// Sets the node's own clock this many seconds ahead of this machine. A negative value sets it behind. The node
    /// must be running with this clock.
    pub fn set_clock(&mut self, seconds_ahead: i64) -> Result<(), NodeError> {
        let process = self.running_id()?;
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

    /// Limits the CPU time of the process to a percentage of one processor until
    /// [`lift_cpu_limit`](Self::lift_cpu_limit). The limit also applies after a restart.
    pub fn limit_cpu(&mut self, percent: u32) -> Result<(), NodeError> {
        let node = self.id;
        let process = self.running_id()?;
        let quota = CpuQuota::new(self.process.directory(), percent)
            .and_then(|quota| quota.admit(process).map(|()| quota));
        self.quota = Some(quota.map_err(|source| NodeError::Cpu { node, source })?);
        Ok(())
    }

    /// Removes the limit of the CPU time.
    pub fn lift_cpu_limit(&mut self) {
        self.quota = None;
    }

    /// Checks whether the CPU time of nodes can be limited here. If not, the error contains the reason.
    pub fn can_limit_cpu() -> Result<(), CpuError> {
        CpuQuota::can_be_set()
    }

    pub(crate) fn configure(
        &self,
        advertised: Advertised,
        cluster: NodeOrigin,
        more: &[(String, String)],
    ) -> Result<(), NodeError> {
        let zone = self.zone.map(|zone| format!("\"zone-{zone}\""));
        let zone = zone.map(|zone| ("node.zone".to_owned(), zone));
        let settings = Settings {
            id: self.id,
            data: self.data_directory().display().to_string(),
            ports: self.ports,
            advertised,
            cluster,
            more: more.iter().cloned().chain(zone).collect(),
        };
        Ok(self.process.write_settings(&settings.to_toml())?)
    }

    pub fn id(&self) -> NodeId {
        self.id
    }

    /// The addresses that the node itself listens on, behind the proxy.
    pub fn ports(&self) -> Ports {
        self.ports
    }

    /// The number of the zone, from 1.
    pub fn zone(&self) -> Option<u64> {
        self.zone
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

    /// A command of the binary that finds the settings of this node, as the server does.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.binary);
        command.current_dir(self.process.directory()).env_clear();
        command.stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    /// Takes effect at the next start.
    pub fn use_binary(&mut self, binary: PathBuf) {
        self.binary = binary;
    }

    /// See [`NodeProcess::set_output_stalled`].
    pub fn set_output_stalled(&self, is_stalled: bool) {
        self.process.set_output_stalled(is_stalled);
    }

    pub fn log_file(&self) -> PathBuf {
        self.process.log_file()
    }

    /// `None` if the node does not run.
    pub fn process_id(&self) -> Option<u32> {
        self.process.id()
    }

    /// Number of restarts.
    pub fn restart_count(&self) -> u32 {
        self.start_count.saturating_sub(1)
    }

    pub fn status(&self) -> Status {
        self.process.status()
    }

    /// Whether the process exists and has not ended. This includes a paused process.
    pub fn is_alive(&self) -> bool {
        self.process.is_alive()
    }

    /// Starts the node. Does not wait until it is ready.
    pub fn start(&mut self) -> Result<(), NodeError> {
        let clock = self.clock.iter().flat_map(Clock::environment);
        let environment = clock.chain([("RUST_BACKTRACE", "1".into())]);
        let process = self.process.start(&self.binary, environment)?;
        if let Some(Err(source)) = self.quota.as_ref().map(|quota| quota.admit(process)) {
            self.process.kill();
            let node = self.id;
            return Err(NodeError::Cpu { node, source });
        }
        self.start_count += 1;
        let file = self.process.directory().join(PROCESS_ID_FILE);
        let written = fs::write(file, process.to_string());
        Ok(written.map_err(system(self.id, "write down its process"))?)
    }

    /// Kills the process, even if it is paused. Has no effect if it does not run.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Sends SIGKILL without waiting for the end.
    pub(crate) fn begin_kill(&mut self) {
        self.process.begin_kill();
    }

    /// Pauses the process (SIGSTOP).
    pub fn pause(&mut self) -> Result<(), ProcessError> {
        self.process.pause()
    }

    /// Resumes a paused process (SIGCONT).
    pub fn resume(&mut self) -> Result<(), ProcessError> {
        self.process.resume()
    }

    /// Waits until all threads of a paused process have stopped.
    pub(crate) async fn wait_for_standstill(&self) {
        let deadline = Instant::now() + STANDSTILL_TIMEOUT;
        while !self.process.is_stopped() && Instant::now() <= deadline {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Pauses the process while it waits for a write to its disk.
    pub(crate) async fn pause_while_writing(&mut self) -> Result<(), NodeError> {
        let deadline = Instant::now() + WRITING_TIMEOUT;
        while Instant::now() < deadline {
            self.pause()?;
            let caught = Instant::now() + STANDSTILL_TIMEOUT / 10;
            while Instant::now() < caught {
                if self.process.waits_for_disk() {
                    return Ok(());
                }
                if self.process.is_stopped() {
                    break;
                }
                sleep(POLL_INTERVAL).await;
            }
            self.resume()?;
            sleep(POLL_INTERVAL).await;
        }
        Err(NodeError::Idle(self.id))
    }

    /// Asks the node to stop (SIGTERM), and waits until it has stopped.
    pub async fn stop(&mut self) -> Result<ExitStatus, ProcessError> {
        self.process.stop().await
    }

    /// Waits until the node reports that it is ready. The request does not go through the proxy.
    pub async fn wait_ready(&self, timeout: Duration) -> Result<(), ProcessError> {
        self.process
            .wait_ready(self.ports.http, None, timeout)
            .await
    }

    /// The complete log of the node, across all its starts.
    pub fn log(&self) -> String {
        self.process.log()
    }

    pub fn log_tail(&self, line_count: usize) -> String {
        self.process.log_tail(line_count)
    }

    /// Locations and messages of all panics of the node, across all its starts.
    pub fn panics(&self) -> Vec<String> {
        log::panics(&self.log())
    }

    fn running_id(&self) -> Result<u32, ProcessError> {
        let node = self.id.get();
        self.process.id().ok_or(ProcessError::NotRunning(node))
    }
}

fn system(node: NodeId, what: &'static str) -> impl FnOnce(io::Error) -> ProcessError {
    let node = node.get();
    move |source| ProcessError::System { node, what, source }
}
