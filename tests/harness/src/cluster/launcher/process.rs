//! One process of a node, from its start to its end.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};

use super::binary::setting_variables;

/// A process that is killed when it is dropped.
#[derive(Debug)]
pub(super) struct Process {
    pid: Pid,
    /// The lock allows to query the exit status through a shared reference.
    child: Mutex<Child>,
    is_paused: bool,
}

impl Process {
    /// Starts the server in `directory`, which contains its settings, with these additional environment variables.
    pub(super) fn start(
        binary: &Path,
        directory: &Path,
        log: OwnedFd,
        environment: impl IntoIterator<Item = (&'static str, OsString)>,
    ) -> io::Result<Self> {
        let mut command = Command::new(binary);
        command.arg("server").current_dir(directory);
        command.stdin(Stdio::null()).stdout(log.try_clone()?);
        command.stderr(log);
        for name in setting_variables() {
            command.env_remove(name);
        }
        let child = command.envs(environment).spawn()?;
        Ok(Self {
            pid: Pid::from_child(&child),
            child: Mutex::new(child),
            is_paused: false,
        })
    }

    pub(super) fn id(&self) -> u32 {
        self.child.lock().id()
    }

    pub(super) fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// The exit status, if the process has ended.
    pub(super) fn exit_status(&self) -> io::Result<Option<ExitStatus>> {
        self.child.lock().try_wait()
    }

    pub(super) fn pause(&mut self) -> io::Result<()> {
        self.signal(Signal::STOP)?;
        self.is_paused = true;
        Ok(())
    }

    pub(super) fn resume(&mut self) -> io::Result<()> {
        self.signal(Signal::CONT)?;
        self.is_paused = false;
        Ok(())
    }

    /// Whether the process has no handler for SIGTERM yet, as in its first milliseconds.
    pub(super) fn is_starting(&self) -> bool {
        let status = fs::read_to_string(format!("/proc/{}/status", self.id())).unwrap_or_default();
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
        let caught = caught.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
        !self.is_stopped()
            && caught.is_some_and(|mask| mask & (1 << (Signal::TERM.as_raw() - 1)) == 0)
    }

    /// Asks the process to stop (SIGTERM).
    pub(super) fn terminate(&self) -> io::Result<()> {
        self.signal(Signal::TERM)
    }

    /// Whether the kernel has stopped all threads. This happens shortly after the signal.
    pub(super) fn is_stopped(&self) -> bool {
        let mut states = self.states().into_iter();
        states.all(|state| matches!(state, None | Some('T' | 'Z' | 'X')))
    }

    /// Whether a thread is in an uninterruptible wait, usually for a disk, and all others have stopped.
    pub(super) fn waits_for_disk(&self) -> bool {
        let states = self.states();
        let are_stopped =
            |state: &Option<char>| matches!(state, None | Some('D' | 'T' | 'Z' | 'X'));
        states.contains(&Some('D')) && states.iter().all(are_stopped)
    }

    /// The state of each thread. `None` if the thread has ended.
    fn states(&self) -> Vec<Option<char>> {
        let tasks = fs::read_dir(format!("/proc/{}/task", self.id()))
            .into_iter()
            .flatten()
            .flatten();
        let stats = tasks.map(|task| fs::read_to_string(task.path().join("stat")));
        stats
            .map(|stat| state_of(&stat.unwrap_or_default()))
            .collect()
    }

    /// Sends SIGKILL without waiting for the end.
    pub(super) fn begin_kill(&mut self) {
        // The process may already have ended.
        let _ = self.child.get_mut().kill();
    }

    fn signal(&self, signal: Signal) -> io::Result<()> {
        Ok(kill_process(self.pid, signal)?)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.begin_kill();
        // This only fails if the process was already reaped.
        let _ = self.child.get_mut().wait();
    }
}

/// `stat` is the line of the kernel about a thread, from `/proc`.
fn state_of(stat: &str) -> Option<char> {
    // The name before the state may contain any characters.
    let (_, rest) = stat.rsplit_once(") ")?;
    rest.chars().next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thread_state_is_parsed_after_the_name() {
        assert_eq!(state_of("7 (a) R (b) T 1 7 7"), Some('T'));
        assert_eq!(state_of("7 (T) D 1 7 7"), Some('D'));
        assert_eq!(state_of(""), None, "it is gone");
    }
}
