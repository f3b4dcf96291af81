//! Runs each seed in a separate process, so that no run can affect the next one.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read, Seek};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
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

/// The processes of the runs in progress.
#[derive(Default)]
struct Children {
    by_id: BTreeMap<u32, Child>,
    is_canceled: bool,
}

/// Runs the tasks in order, `jobs` at a time. `heed` receives each outcome and returns whether to continue. If
/// not, the runs in progress are canceled.
pub(crate) fn run_all(
    tasks: Vec<Task>,
    jobs: usize,
    mut heed: impl FnMut(&Task, Outcome) -> bool,
) -> anyhow::Result<()> {
    let queue = Mutex::new(VecDeque::from(tasks));
    let children = &Mutex::default();
    let (sender, outcomes) = channel();
    scope(|scope| {
        for _ in 0..jobs {
            let (sender, queue) = (sender.clone(), &queue);
            scope.spawn(move || {
                loop {
                    let Some(task) = queue.lock().pop_front() else {
                        return;
                    };
                    let outcome = run_among(children, &task, None);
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
                let mut children = children.lock();
                children.is_canceled = true;
                children.by_id.values_mut().try_for_each(Child::kill)?;
                break;
            }
        }
        Ok(())
    })
}

/// Runs a seed in a child process, and writes its history to the given path, if any.
pub(crate) fn run_one(task: &Task, history: Option<&Path>) -> anyhow::Result<Outcome> {
    run_among(&Mutex::default(), task, history)
}

fn run_among(
    children: &Mutex<Children>,
    task: &Task,
    history: Option<&Path>,
) -> anyhow::Result<Outcome> {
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
    let output =
        output_of(children, command).context("a seed cannot be run in a process of its own")?;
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

/// Like [`Command::output`], but another thread can kill the process.
fn output_of(children: &Mutex<Children>, mut command: Command) -> io::Result<Output> {
    // A second pipe could fill up while the first one is read.
    let mut errors = tempfile::tempfile()?;
    command.stdout(Stdio::piped()).stderr(errors.try_clone()?);
    let mut child = command.spawn()?;
    let mut pipe = child.stdout.take().expect("invariant: the output is piped");
    let id = child.id();
    {
        let mut children = children.lock();
        if children.is_canceled {
            child.kill()?;
        }
        children.by_id.insert(id, child);
    }
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    pipe.read_to_end(&mut stdout)?;
    let child = children.lock().by_id.remove(&id);
    let status = child.expect("invariant: it was inserted above").wait()?;
    errors.rewind()?;
    errors.read_to_end(&mut stderr)?;
    Ok(Output {
        status,
        stdout,
        stderr,
    })
}
