//! Checks and applies the file of `--topics`, with the client commands of this program.

use std::env;
use std::io;
use std::path::PathBuf;
use std::process::Stdio;

use flotilla_cli::GlobalOptions;
use tokio::process::Command;

use super::error::DevError;
use super::plan::Plan;
use crate::config::settings::AUTH_BOOTSTRAP_KEY_FILE;

#[derive(Debug)]
pub(super) struct TopicsFile(PathBuf);

impl TopicsFile {
    /// Finds errors before any node starts.
    pub(super) async fn check(file: PathBuf) -> Result<Self, DevError> {
        let file = Self(file);
        let mut command = file.command("validate")?;
        // `apply` repeats the warnings.
        let output = command.output().await.map_err(DevError::ClientCommand)?;
        if output.status.success() {
            return Ok(file);
        }
        super::say(String::from_utf8_lossy(&output.stderr).trim_end());
        Err(DevError::InvalidTopics { file: file.0 })
    }

    pub(super) async fn apply(&self, plan: &Plan, bootstrap: &str) -> Result<(), DevError> {
        let mut command = self.command("apply")?;
        command.args(["--bootstrap", bootstrap, "--timeout", "60s"]);
        if let Some(authority) = plan.authority() {
            command.arg("--ca-file").arg(authority);
        }
        if let Some(key_file) = plan.setting(AUTH_BOOTSTRAP_KEY_FILE.key) {
            command.args(["--token-file", key_file]);
        }
        // stdout has only the line that reports the cluster as ready.
        let status = command.stdout(io::stderr()).status().await;
        if status.map_err(DevError::ClientCommand)?.success() {
            Ok(())
        } else {
            Err(DevError::TopicsRefused {
                file: self.0.clone(),
            })
        }
    }

    fn command(&self, name: &str) -> Result<Command, DevError> {
        let mut command = Command::new(env::current_exe().map_err(DevError::ClientCommand)?);
        command.args([name, "--file"]).arg(&self.0);
        command.stdin(Stdio::null()).kill_on_drop(true);
        // They describe another cluster.
        for variable in GlobalOptions::variables() {
            command.env_remove(variable);
        }
        Ok(command)
    }
}
