//! Limits the CPU time of a node with a quota of its control group.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::control_group::Controller;

/// Period after which the kernel renews the quota.
const PERIOD_MICROS: u32 = 100_000;
/// Prefix of the names of all groups that are created here.
const PREFIX: &str = "flotilla-chaos";

/// Reasons why the CPU time of a node cannot be limited on this machine.
#[derive(Debug, thiserror::Error)]
pub enum CpuError {
    #[error("no cpu controller (control groups, version 1) is mounted")]
    NoController,
    #[error("cannot write {}", file.display())]
    Write { file: PathBuf, source: io::Error },
}

/// Limits the CPU time of a process until it is dropped.
#[derive(Debug)]
pub(crate) struct CpuQuota {
    group: PathBuf,
    /// The original group of the processes, to which they return.
    home: PathBuf,
}

impl CpuQuota {
    /// Checks whether quotas can be set here. If not, the error contains the reason.
    pub(crate) fn can_be_set() -> Result<(), CpuError> {
        let controller = Controller::find("cpu").ok_or(CpuError::NoController)?;
        let probe = controller
            .own
            .join(format!("{PREFIX}-probe-{}", std::process::id()));
        make(&probe)?;
        fs::remove_dir(&probe).map_err(in_file(&probe))
    }

    /// Creates a group for the processes of the node with the directory `node`. `percent` refers to one processor.
    pub(crate) fn new(node: &Path, percent: u32) -> Result<Self, CpuError> {
        let controller = Controller::find("cpu").ok_or(CpuError::NoController)?;
        let quota = Self {
            group: controller.own.join(group_name(node)),
            home: controller.own,
        };
        make(&quota.group)?;
        let micros = u64::from(PERIOD_MICROS) * u64::from(percent) / 100;
        quota.write("cpu.cfs_period_us", u64::from(PERIOD_MICROS))?;
        quota.write("cpu.cfs_quota_us", micros)?;
        Ok(quota)
    }

    pub(crate) fn admit(&self, process: u32) -> Result<(), CpuError> {
        self.write("cgroup.procs", u64::from(process))
    }

    fn write(&self, file: &str, value: u64) -> Result<(), CpuError> {
        let file = self.group.join(file);
        fs::write(&file, value.to_string()).map_err(in_file(&file))
    }
}

impl Drop for CpuQuota {
    fn drop(&mut self) {
        dissolve(&self.group, &self.home);
    }
}

/// Removes the groups that nodes in this directory have left behind.
pub(crate) fn dissolve_groups_of(directory: &Path) {
    let Some(Controller { own, .. }) = Controller::find("cpu") else {
        return;
    };
    let prefix = group_name(directory);
    let entries = fs::read_dir(&own).into_iter().flatten().flatten();
    for entry in entries {
        if entry.file_name().to_string_lossy().starts_with(&prefix) {
            dissolve(&entry.path(), &own);
        }
    }
}

fn dissolve(group: &Path, home: &Path) {
    let members = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
    for process in members.lines() {
        // It may have ended in the meantime.
        let _ = fs::write(home.join("cgroup.procs"), process);
    }
    if let Err(error) = fs::remove_dir(group) {
        tracing::warn!(%error, group = %group.display(), "a control group stays");
    }
}

/// Derives the name of a group from the directory.
fn group_name(directory: &Path) -> String {
    let path = directory.to_string_lossy().replace(['/', '.'], "-");
    format!("{PREFIX}{path}")
}

fn make(group: &Path) -> Result<(), CpuError> {
    match fs::create_dir(group) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        made => made.map_err(in_file(group)),
    }
}

fn in_file(file: &Path) -> impl FnOnce(io::Error) -> CpuError + use<> {
    let file = file.to_owned();
    |source| CpuError::Write { file, source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_name_is_derived_from_the_directory() {
        let name = |path: &str| group_name(Path::new(path));
        assert_eq!(name("/tmp/a/node-1"), "flotilla-chaos-tmp-a-node-1");
        assert!(name("/tmp/a/node-1").starts_with(&name("/tmp/a")));
    }
}
