//! Runs the binary as a command, with arguments and input, and returns its output and exit code.

use std::process::Stdio;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::timeout;

use super::launcher::{flotilla_binary, log, setting_variables};

/// Timeout of a command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandOutcome {
    /// `None` if a signal ended the process.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

/// Runs the binary with `input` as its stdin, without the environment variables that it reads settings from.
///
/// # Panics
///
/// If the command does not end within a minute, if it panics, or if its output is not UTF-8.
pub async fn flotilla(arguments: &[&str], input: &str) -> CommandOutcome {
    let mut command = Command::new(flotilla_binary());
    command
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true);
    for name in setting_variables() {
        command.env_remove(name);
    }
    let mut process = command.spawn().expect("the binary starts");
    let mut stdin = process.stdin.take().expect("stdin is a pipe");
    let feeding = async move {
        // A command that does not read its stdin may have closed it already.
        let _ = stdin.write_all(input.as_bytes()).await;
    };
    let running = async { tokio::join!(process.wait_with_output(), feeding).0 };
    let output = timeout(COMMAND_TIMEOUT, running)
        .await
        .unwrap_or_else(|_| panic!("{arguments:?} hangs"))
        .expect("the command was started here");
    let text = |bytes| String::from_utf8(bytes).expect("the command prints text");
    let outcome = CommandOutcome {
        code: output.status.code(),
        stdout: text(output.stdout),
        stderr: text(output.stderr),
    };
    log::assert_no_panic(&format!("{arguments:?}"), &outcome.stderr);
    outcome
}
