//! Calls compose for one project. Everything that it creates can be removed with the name of the project.

use std::ffi::{OsStr, OsString};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process;

use super::docker::{Docker, run_uninterrupted};
use super::{ContainersError, PROJECT};
use crate::program::{DOCKER, DOCKER_COMPOSE, Program, ProgramError};

/// Variable of the compose file for the first digits of every port, before the last two. The default is 74. It is not
/// used here, because the user may run a cluster with the default ports.
const PORT_PREFIX: &str = "PORT_PREFIX";
const PREFIXES: std::ops::Range<u16> = 75..100;

#[derive(Debug)]
pub(super) struct Compose {
    program: Program,
    /// The program and the arguments that all calls have in common.
    command: Vec<OsString>,
    port_prefix: u16,
}

impl Compose {
    pub(super) async fn find(docker: &Docker, file: &Path) -> Result<Self, ContainersError> {
        let (program, mut command) = if docker.has_compose().await {
            (DOCKER, vec![docker.program().into(), "compose".into()])
        } else {
            (DOCKER_COMPOSE, vec![DOCKER_COMPOSE.find()?.into()])
        };
        let arguments: [&OsStr; 4] = [
            "--project-name".as_ref(),
            PROJECT.as_ref(),
            "--file".as_ref(),
            file.as_os_str(),
        ];
        command.extend(arguments.map(OsStr::to_owned));
        Ok(Self {
            program,
            command,
            port_prefix: free_prefix()?,
        })
    }

    /// Creates and starts all containers. Does not wait until they are ready.
    pub(super) async fn up(&self) -> Result<(), ContainersError> {
        let command = self.command(&["up", "--detach"]).into();
        self.program.judge(run_uninterrupted(command).await)?;
        Ok(())
    }

    /// Removes everything that belongs to the project: containers, networks and volumes. Has no effect if there is
    /// nothing.
    pub(super) async fn down(&self) -> Result<(), ContainersError> {
        let command = self.down_command().into();
        self.program.judge(run_uninterrupted(command).await)?;
        Ok(())
    }

    /// Like [`down`](Self::down), but blocking, for use in `Drop`.
    pub(super) fn down_now(&self) -> Result<(), ProgramError> {
        let ended = self.down_command().output();
        self.program.judge(ended).map(drop)
    }

    fn down_command(&self) -> process::Command {
        let mut command =
            self.command(&["down", "--volumes", "--remove-orphans", "--timeout", "0"]);
        command.stdin(process::Stdio::null()).process_group(0);
        command
    }

    fn command(&self, arguments: &[&str]) -> process::Command {
        let mut command = process::Command::new(&self.command[0]);
        command.args(&self.command[1..]).args(arguments);
        command.env(PORT_PREFIX, self.port_prefix.to_string());
        command
    }
}

/// Finds a prefix whose ports are all free.
fn free_prefix() -> Result<u16, ContainersError> {
    let mut prefixes = PREFIXES;
    let are_free = |prefix: &u16| {
        let mut ports = prefix * 100..(prefix + 1) * 100;
        ports.all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok())
    };
    prefixes.find(are_free).ok_or(ContainersError::NoPorts)
}
