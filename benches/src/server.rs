//! Server processes that the test harness does not start. Each runs in its own directory and is stopped when its handle is
//! dropped.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

/// Timeout for the start of a server.
const START_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub struct Server {
    child: Child,
    log: PathBuf,
}

impl Server {
    /// Runs `command` in `directory`, in a new process group, so that its child processes end with it.
    pub fn start(mut command: Command, directory: &Path) -> Result<Self> {
        let log = directory.join("log");
        let output = File::create(&log)?;
        command
            .current_dir(directory)
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output);
        let program = command.get_program().to_string_lossy().into_owned();
        let child = command
            .spawn()
            .with_context(|| format!("cannot run {program}"))?;
        Ok(Self { child, log })
    }

    /// Waits until the server listens on `port`, which must be free before.
    pub async fn wait_listening(&mut self, port: u16) -> Result<()> {
        let begun = Instant::now();
        loop {
            if TcpStream::connect(("127.0.0.1", port)).await.is_ok() {
                return Ok(());
            }
            if let Some(status) = self.child.try_wait()? {
                bail!("a server ended with {status}: {}", self.log_tail());
            }
            if begun.elapsed() > START_TIMEOUT {
                bail!("a server does not start: {}", self.log_tail());
            }
            // The state of another process can only be polled.
            sleep(POLL_INTERVAL).await;
        }
    }

    fn log_tail(&self) -> String {
        let log = fs::read(&self.log).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let group = Pid::from_raw(self.child.id().cast_signed());
        if let Some(group) = group {
            // The process may already have ended.
            let _ = kill_process_group(group, Signal::KILL);
        }
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn early_exit_error_contains_the_server_log() {
        let directory = tempfile::tempdir().unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", "echo no room; exit 3"]);
        let mut server = Server::start(command, directory.path()).unwrap();
        let port = flotilla_harness::cluster::next_port();
        let error = server.wait_listening(port).await.unwrap_err().to_string();
        assert!(error.contains("no room"), "{error}");
    }
}
