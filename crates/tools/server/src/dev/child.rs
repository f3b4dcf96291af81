//! One node as a child process.

use std::env;
use std::fs;
use std::io;
use std::process::{ExitStatus, Stdio};

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::log_copy::copy_log;
use super::plan::{NodePlan, is_passed_to_nodes};
use super::say;

/// An event of a node, with the index of the node in the plan.
#[derive(Debug)]
pub(super) enum Event {
    Ready(usize),
    Ended(usize, io::Result<ExitStatus>),
}

/// A running node. It stops when this value is dropped.
pub(super) struct Child {
    /// The node stops when this closes.
    _stdin: ChildStdin,
    kill: CancellationToken,
}

impl Child {
    /// Starts the node at `index` of the plan. Its events are sent to `events` by tasks that end with the process.
    pub(super) fn start(
        index: usize,
        node: &NodePlan,
        events: &mpsc::Sender<Event>,
        tasks: &mut JoinSet<()>,
    ) -> io::Result<Self> {
        let mut process = command(node)?.spawn()?;
        let taken = (
            process.stdin.take(),
            process.stdout.take(),
            process.stderr.take(),
        );
        let (Some(stdin), Some(stdout), Some(stderr)) = taken else {
            return Err(io::Error::other("the process has no pipes"));
        };
        if let Some(pid) = process.id() {
            fs::write(node.pid_file(), format!("{pid}\n"))?;
        }
        let kill = CancellationToken::new();
        let (killed, node, events) = (kill.clone(), node.clone(), events.clone());
        tasks.spawn(async move {
            let (name, log) = (node.name(), node.log_file());
            let log = copy_log(name.clone(), stderr, &log);
            let ready = report_ready(index, stdout, &events);
            let ended = async {
                tokio::select! {
                    ended = process.wait() => ended,
                    () = killed.cancelled() => {
                        process.start_kill()?;
                        process.wait().await
                    }
                }
            };
            let (ended, log, ()) = tokio::join!(ended, log, ready);
            if let Err(error) = log {
                say(&format!("{name}: cannot write its log file: {error}"));
            }
            // Only people use the file, and a stale file does no harm.
            let _ = fs::remove_file(node.pid_file());
            let _ = events.send(Event::Ended(index, ended)).await;
        });
        Ok(Self {
            _stdin: stdin,
            kill,
        })
    }

    /// Stops the node gracefully. Cancelling the returned token kills the process.
    pub(super) fn stop(self) -> CancellationToken {
        self.kill
    }
}

fn command(node: &NodePlan) -> io::Result<Command> {
    let mut command = Command::new(env::current_exe()?);
    command
        .arg("server")
        .arg("--config")
        .arg(node.settings_file())
        .arg("--supervised")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        // Ctrl-C must reach this process only, which then stops the nodes gracefully.
        .process_group(0)
        .kill_on_drop(true);
    for (name, _) in env::vars_os() {
        if name.to_str().is_some_and(|name| !is_passed_to_nodes(name)) {
            command.env_remove(name);
        }
    }
    Ok(command)
}

async fn report_ready(index: usize, stdout: ChildStdout, events: &mpsc::Sender<Event>) {
    let mut lines = BufReader::new(stdout).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        if line == "ready" {
            let _ = events.send(Event::Ready(index)).await;
        }
    }
}
