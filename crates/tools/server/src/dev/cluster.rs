//! Starts, monitors and stops the nodes.

use std::io;
use std::time::Duration;

use flotilla_cli::OutputFormat;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::addresses::Addresses;
use super::child::{Child, Event};
use super::error::DevError;
use super::plan::Plan;
use super::say;
use super::topics_file::TopicsFile;
use crate::node::StopSignals;

/// Timeout for all nodes to stop before they are killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay before a node is restarted. It limits the rate of restarts if a node cannot start.
const RESTART_DELAY: Duration = Duration::from_millis(500);
const EVENTS_MAX: usize = 64;

/// What the user has asked for, apart from the nodes.
pub(super) struct Options {
    pub(super) restart: bool,
    pub(super) topics: Option<TopicsFile>,
    pub(super) format: OutputFormat,
}

pub(super) struct Cluster {
    plan: Plan,
    addresses: Addresses,
    options: Options,
    nodes: Vec<NodeState>,
    /// Whether the line that reports the cluster as ready was printed.
    announced: bool,
    tasks: JoinSet<()>,
    events: mpsc::Sender<Event>,
    happened: mpsc::Receiver<Event>,
}

enum NodeState {
    Starting(Child),
    Ready(Child),
    Down,
}

impl Cluster {
    pub(super) fn new(plan: Plan, addresses: Addresses, options: Options) -> Self {
        let (events, happened) = mpsc::channel(EVENTS_MAX);
        Self {
            nodes: plan.nodes.iter().map(|_| NodeState::Down).collect(),
            plan,
            addresses,
            options,
            announced: false,
            tasks: JoinSet::new(),
            events,
            happened,
        }
    }

    /// Runs until a stop signal or a failure. All node processes have ended when it returns.
    pub(super) async fn run(mut self, mut stop_signals: StopSignals) -> Result<(), DevError> {
        let ended = self.watch(&mut stop_signals).await;
        let stopped = self.stop(&mut stop_signals).await;
        ended.and(stopped)
    }

    async fn watch(&mut self, stop_signals: &mut StopSignals) -> Result<(), DevError> {
        for index in 0..self.nodes.len() {
            self.start(index)?;
        }
        loop {
            let event = tokio::select! {
                () = stop_signals.stop() => return Ok(()),
                Some(event) = self.happened.recv() => event,
            };
            match event {
                Event::Ready(index) => tokio::select! {
                    () = stop_signals.stop() => return Ok(()),
                    handled = self.on_ready(index) => handled?,
                },
                Event::Ended(index, ended) => {
                    self.on_ended(index, &ended)?;
                    if self.options.restart {
                        tokio::time::sleep(RESTART_DELAY).await;
                        self.start(index)?;
                    }
                }
            }
        }
    }

    fn start(&mut self, index: usize) -> Result<(), DevError> {
        let node = &self.plan.nodes[index];
        let child = Child::start(index, node, &self.events, &mut self.tasks).map_err(|source| {
            DevError::Start {
                name: node.name(),
                source,
            }
        })?;
        self.nodes[index] = NodeState::Starting(child);
        Ok(())
    }

    async fn on_ready(&mut self, index: usize) -> Result<(), DevError> {
        let state = std::mem::replace(&mut self.nodes[index], NodeState::Down);
        if let NodeState::Starting(child) | NodeState::Ready(child) = state {
            self.nodes[index] = NodeState::Ready(child);
        }
        let all = self
            .nodes
            .iter()
            .all(|node| matches!(node, NodeState::Ready(_)));
        if self.announced {
            say(&format!("{} is ready again", self.plan.nodes[index].name()));
        } else if all {
            if let Some(topics) = &self.options.topics {
                topics
                    .apply(&self.plan, &self.addresses.bootstrap())
                    .await?;
            }
            self.announced = true;
            self.addresses.announce(self.options.format);
        }
        Ok(())
    }

    fn on_ended(
        &mut self,
        index: usize,
        ended: &io::Result<std::process::ExitStatus>,
    ) -> Result<(), DevError> {
        self.nodes[index] = NodeState::Down;
        let node = &self.plan.nodes[index];
        match ended {
            Ok(status) if !self.announced => say(&format!("{} ended: {status}", node.name())),
            Ok(status) => {
                let (name, settings) = (node.name(), node.settings_file());
                let settings = settings.display();
                say(&format!(
                    "{name} ended: {status}; to restart it, run: flotilla server --config {settings}"
                ));
            }
            Err(error) => say(&format!("cannot monitor {}: {error}", node.name())),
        }
        if !self.announced {
            return Err(DevError::NotReady {
                name: node.name(),
                log: node.log_file(),
            });
        }
        let none_left = self
            .nodes
            .iter()
            .all(|node| matches!(node, NodeState::Down));
        if none_left && !self.options.restart {
            return Err(DevError::NoneLeft);
        }
        Ok(())
    }

    /// Stops all nodes. Kills the remaining ones after [`STOP_TIMEOUT`] or a second stop signal.
    async fn stop(mut self, stop_signals: &mut StopSignals) -> Result<(), DevError> {
        let running = self.nodes.drain(..).filter_map(NodeState::into_child);
        let kills: Vec<_> = running.map(Child::stop).collect();
        let all_ended = async {
            while !self.tasks.is_empty() {
                tokio::select! {
                    _ = self.tasks.join_next() => {}
                    Some(event) = self.happened.recv() => {
                        if let Event::Ended(index, Ok(status)) = event && !status.success() {
                            say(&format!("{} ended: {status}", self.plan.nodes[index].name()));
                        }
                    }
                }
            }
        };
        tokio::pin!(all_ended);
        tokio::select! {
            () = &mut all_ended => return Ok(()),
            () = stop_signals.stop() => {}
            () = tokio::time::sleep(STOP_TIMEOUT) => say("the nodes did not stop in time"),
        }
        for kill in kills {
            kill.cancel();
        }
        all_ended.await;
        Err(DevError::Killed)
    }
}

impl NodeState {
    fn into_child(self) -> Option<Child> {
        match self {
            Self::Starting(child) | Self::Ready(child) => Some(child),
            Self::Down => None,
        }
    }
}
