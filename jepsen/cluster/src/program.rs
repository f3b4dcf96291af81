//! The external programs that this crate runs, and the packages that contain them.

use std::env;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

pub(crate) const DOCKER: Program = Program::new("docker", "docker.io");
pub(crate) const DOCKER_COMPOSE: Program = Program::new("docker-compose", "docker-compose");
pub(crate) const CP: Program = Program::new("cp", "coreutils");
pub(crate) const LOSETUP: Program = Program::new("losetup", "mount");
pub(crate) const MKFS: Program = Program::new("mkfs.ext4", "e2fsprogs");
pub(crate) const MOUNT: Program = Program::new("mount", "mount");
pub(crate) const SYNC: Program = Program::new("sync", "coreutils");
pub(crate) const UMOUNT: Program = Program::new("umount", "mount");
pub(crate) const XFS_IO: Program = Program::new("xfs_io", "xfsprogs");

/// Directories with programs for administrators, which `PATH` may not contain.
const MORE_DIRECTORIES: [&str; 3] = ["/usr/local/sbin", "/usr/sbin", "/sbin"];

#[derive(Clone, Copy, Debug)]
pub(crate) struct Program {
    name: &'static str,
    package: &'static str,
}

/// Reasons why a program failed.
#[derive(Debug, thiserror::Error)]
pub enum ProgramError {
    #[error("the program {program} is missing: install the package {package}")]
    Missing {
        program: &'static str,
        package: &'static str,
    },
    #[error("cannot run {program}")]
    Run {
        program: &'static str,
        source: io::Error,
    },
    #[error("{program} failed: {said}")]
    Failed { program: &'static str, said: String },
}

impl Program {
    const fn new(name: &'static str, package: &'static str) -> Self {
        Self { name, package }
    }

    /// Runs the program until it ends. Cancellation kills it.
    pub(crate) async fn run(&self, arguments: &[&OsStr]) -> Result<(), ProgramError> {
        let mut command = tokio::process::Command::new(self.find()?);
        command.args(arguments).stdin(Stdio::null());
        let output = command.kill_on_drop(true).output().await;
        self.judge(output).map(drop)
    }

    /// Like [`run`](Self::run), but blocking, for use in `Drop`.
    pub(crate) fn run_now(&self, arguments: &[&OsStr]) -> Result<(), ProgramError> {
        let mut command = std::process::Command::new(self.find()?);
        let output = command.args(arguments).stdin(Stdio::null()).output();
        self.judge(output).map(drop)
    }

    pub(crate) fn find(&self) -> Result<PathBuf, ProgramError> {
        let path = env::var_os("PATH").unwrap_or_default();
        let more = MORE_DIRECTORIES.into_iter().map(PathBuf::from);
        let mut files = env::split_paths(&path)
            .chain(more)
            .map(|directory| directory.join(self.name));
        files
            .find(|file| Path::is_file(file))
            .ok_or(ProgramError::Missing {
                program: self.name,
                package: self.package,
            })
    }

    /// Returns the output of the program if it succeeded.
    pub(crate) fn judge(&self, output: io::Result<Output>) -> Result<String, ProgramError> {
        let program = self.name;
        let output = output.map_err(|source| ProgramError::Run { program, source })?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(ProgramError::Failed { program, said })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_program_is_named_with_its_package() {
        let program = Program::new("no-such-program", "no-such-package");
        let error = program.run_now(&[]).unwrap_err();
        assert_eq!(
            error.to_string(),
            "the program no-such-program is missing: install the package no-such-package"
        );
    }

    #[test]
    fn error_contains_the_output_of_the_program() {
        let program = Program::new("ls", "coreutils");
        let error = program.run_now(&["/no/such/file".as_ref()]).unwrap_err();
        assert!(error.to_string().contains("/no/such/file"), "{error}");
    }
}
