//! Calls the program `docker`.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

use super::ContainersError;
use crate::program::DOCKER;

/// Timeout for a call. A container needs less time to stop.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub(super) struct Docker {
    program: PathBuf,
}

impl Docker {
    /// Finds the program, and checks that the Docker service responds.
    pub(super) async fn find() -> Result<Self, ContainersError> {
        let docker = Self {
            program: DOCKER.find()?,
        };
        match docker.run(&["version"]).await {
            Ok(_) => Ok(docker),
            Err(ContainersError::Program(source)) => Err(ContainersError::NoService { source }),
            Err(error) => Err(error),
        }
    }

    /// Runs `docker` with these arguments, and returns its output.
    pub(super) async fn run(&self, arguments: &[&str]) -> Result<String, ContainersError> {
        let mut command = Command::new(&self.program);
        command.args(arguments);
        Ok(DOCKER.judge(run_uninterrupted(command).await)?)
    }

    pub(super) async fn has_image(&self, image: &str) -> bool {
        self.run(&["image", "inspect", image]).await.is_ok()
    }

    /// The complete log of a container, across all its starts.
    pub(super) async fn log(&self, container: &str) -> Result<String, ContainersError> {
        let mut command = Command::new(&self.program);
        command.args(["logs", container]);
        let output = run_uninterrupted(command).await;
        let errors = output.as_ref().map(|output| output.stderr.clone());
        let errors = String::from_utf8_lossy(&errors.unwrap_or_default()).into_owned();
        Ok(DOCKER.judge(output)? + &errors)
    }

    /// Whether compose is available as a plugin of Docker.
    pub(super) async fn has_compose(&self) -> bool {
        self.run(&["compose", "version"]).await.is_ok()
    }

    pub(super) fn program(&self) -> &Path {
        &self.program
    }
}

/// Runs a command in its own process group, so that Ctrl-C, which interrupts the group of this program, does not reach
/// it.
pub(super) async fn run_uninterrupted(mut command: Command) -> io::Result<Output> {
    command.stdin(Stdio::null()).kill_on_drop(true);
    command.process_group(0);
    let ended = timeout(CALL_TIMEOUT, command.output()).await;
    ended.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}
