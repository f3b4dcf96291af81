//! Removes processes, mounts and files of an earlier run that was killed.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{Instant, sleep};

use crate::cpu::dissolve_groups_of;
use crate::disk::{mount_points_in, unmount_now};
use crate::node::PROCESS_ID_FILE;
use crate::program::{LOSETUP, ProgramError};

/// Timeout for the end of a killed process. It is only exceeded if the disk hangs.
const END_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Remains of an earlier run that were removed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CleanedUp {
    pub processes: Vec<i32>,
    pub mount_points: Vec<PathBuf>,
    /// Loop devices that were still attached to an image.
    pub devices: Vec<PathBuf>,
}

#[derive(Debug, thiserror::Error)]
pub enum CleanUpError {
    #[error("{}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error("process {0} cannot be killed")]
    Process(i32),
    #[error("{} does not let go of its image", .0.display())]
    Device(PathBuf),
}

/// Kills the nodes that an earlier run in this directory has left running, and unmounts their disks. The files are
/// kept. The directory must not be in use by a cluster.
pub async fn clean_up(directory: &Path) -> Result<CleanedUp, CleanUpError> {
    let in_directory = |source| CleanUpError::File {
        path: directory.to_owned(),
        source,
    };
    let directory = directory.canonicalize().map_err(in_directory)?;
    let mut cleaned = CleanedUp::default();
    for entry in fs::read_dir(&directory).map_err(in_directory)? {
        let node = entry.map_err(in_directory)?.path();
        if let Some(process) = process_of(&node) {
            end(process, &node).await?;
            cleaned.processes.push(process);
        }
    }
    for point in mount_points_in(&directory) {
        unmount_now(&point)?;
        cleaned.mount_points.push(point);
    }
    dissolve_groups_of(&directory);
    for device in devices_of(&directory) {
        detach(&device, &directory).await?;
        cleaned.devices.push(device);
    }
    Ok(cleaned)
}

/// The process that was started in the directory of a node, if it still works there. The process ID alone is not
/// sufficient, because it may have been reused.
fn process_of(node: &Path) -> Option<i32> {
    let written = fs::read_to_string(node.join(PROCESS_ID_FILE)).ok()?;
    let process = written.trim().parse().ok()?;
    works_in(process, node).then_some(process)
}

fn works_in(process: i32, node: &Path) -> bool {
    fs::read_link(format!("/proc/{process}/cwd")).is_ok_and(|place| place == node)
}

async fn end(process: i32, node: &Path) -> Result<(), CleanUpError> {
    let id = Pid::from_raw(process).ok_or(CleanUpError::Process(process))?;
    let deadline = Instant::now() + END_TIMEOUT;
    // The process may already have ended.
    let _ = kill_process(id, Signal::KILL);
    while works_in(process, node) || has_threads(process) {
        if Instant::now() > deadline {
            return Err(CleanUpError::Process(process));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Whether a process still has other threads than its first one. Threads end one by one, and each of them keeps the
/// disk in use.
fn has_threads(process: i32) -> bool {
    fs::read_dir(format!("/proc/{process}/task")).is_ok_and(|tasks| tasks.count() > 1)
}

async fn detach(device: &Path, directory: &Path) -> Result<(), CleanUpError> {
    let deadline = Instant::now() + END_TIMEOUT;
    let detached = LOSETUP.run(&["-d".as_ref(), device.as_os_str()]).await;
    let is_bound = || devices_of(directory).iter().any(|bound| bound == device);
    // The device is detached automatically when its last mount is gone, which may have just happened.
    if is_bound() {
        detached?;
    }
    while is_bound() {
        if Instant::now() > deadline {
            return Err(CleanUpError::Device(device.to_owned()));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// The loop devices whose images are in a directory.
fn devices_of(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir("/sys/block").into_iter().flatten().flatten();
    let bound = entries.filter(|entry| {
        let file = fs::read_to_string(entry.path().join("loop/backing_file"));
        file.is_ok_and(|file| Path::new(file.trim_end()).starts_with(directory))
    });
    bound
        .map(|entry| Path::new("/dev").join(entry.file_name()))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::process;

    use tempfile::TempDir;

    use super::*;

    #[tokio::test]
    async fn process_in_another_directory_is_not_killed() {
        let directory = TempDir::new().unwrap();
        let node = directory.path().join("node-1");
        fs::create_dir(&node).unwrap();
        // The ID of this process, which does not work in this directory.
        fs::write(node.join(PROCESS_ID_FILE), process::id().to_string()).unwrap();
        let cleaned = clean_up(directory.path()).await.unwrap();
        assert_eq!(cleaned, CleanedUp::default());
    }
}
