//! Runs each seed in a separate process, so that no run can affect the next one.

use std::collections::VecDeque;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::thread::scope;

use anyhow::Context;
use parking_lot::Mutex;

use crate::run::Outcome;
use crate::scenario::Scenario;

/// One seed to run.
#[derive(Clone, Debug)]
pub(crate) struct Task {
    pub(crate) scenario: Scenario,
    pub(crate) seed: u64,
    pub(crate) faulty_ms: u64,
    pub(crate) defect: Option<&'static str>,
}

impl Task {
    pub(crate) const fn new(scenario: Scenario, seed: u64, faulty_ms: u64) -> Self {
        Self {
            scenario,
            seed,
            faulty_ms,
            defect: None,
        }
    }
}

/// Runs the tasks in order, `jobs` at a time. `heed` receives each outcome and returns whether to continue.
pub(crate) fn run_all(
    tasks: Vec<Task>,
    jobs: usize,
    mut heed: impl FnMut(&Task, Outcome) -> bool,
) -> anyhow::Result<()> {
    let queue = Mutex::new(VecDeque::from(tasks));
    let (sender, outcomes) = channel();
    scope(|scope| {
        for _ in 0..jobs {
            let (sender, queue) = (sender.clone(), &queue);
            scope.spawn(move || {
                loop {
                    let Some(task) = queue.lock().pop_front() else {
                        return;
                    };
                    let outcome = run_one(&task, None);
                    if sender.send((task, outcome)).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        for (task, outcome) in outcomes {
            if !heed(&task, outcome?) {
                queue.lock().clear();
            }
        }
        Ok(())
    })
}

/// Runs a seed in a child process, and writes its history to the given path, if any.
pub(crate) fn run_one(task: &Task, history: Option<&Path>) -> anyhow::Result<Outcome> {
    let program = std::env::current_exe().context("the path of this program is unknown")?;
    let mut command = Command::new(program);
    command.arg("seed").arg(task.seed.to_string());
    command.args(["--scenario", &task.scenario.to_string()]);
    command.args(["--faulty-ms", &task.faulty_ms.to_string()]);
    if let Some(defect) = task.defect {
        command.args(["--defect", defect]);
    }
    if let Some(history) = history {
        command.arg("--history").arg(history);
    }
    let output = command
        .stderr(Stdio::piped())
        .output()
        .context("a seed cannot be run in a process of its own")?;
    if let Ok(outcome) = serde_json::from_slice(&output.stdout) {
        return Ok(outcome);
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let last = said.lines().last().unwrap_or("nothing").to_owned();
    Ok(Outcome {
        seed: task.seed,
        broken: [("crash".to_owned(), format!("{}: {last}", output.status))].into(),
        ..Outcome::default()
    })
}
