//! Connectors in responses, as Kafka Connect describes them.

use std::collections::BTreeMap;

use flotilla_client::admin::{
    ConnectorActivity, ConnectorDescription, ConnectorDetails, ConnectorPhase,
};
use serde::Serialize;

use super::TASK;

const SOURCE: &str = "source";
const STOPPED: &str = "STOPPED";

/// A connector with its configuration.
#[derive(Debug, Serialize)]
pub(super) struct InfoBody {
    name: String,
    config: BTreeMap<String, String>,
    tasks: Vec<TaskId>,
    #[serde(rename = "type")]
    kind: &'static str,
}

#[derive(Debug, Serialize)]
pub(super) struct TaskId {
    connector: String,
    task: u32,
}

/// A task with its configuration, which is that of the connector.
#[derive(Debug, Serialize)]
pub(super) struct TaskBody {
    id: TaskId,
    config: BTreeMap<String, String>,
}

/// The state of a connector and of its task.
#[derive(Debug, Serialize)]
pub(super) struct StatusBody {
    name: String,
    connector: StateBody,
    tasks: Vec<TaskStateBody>,
    #[serde(rename = "type")]
    kind: &'static str,
}

#[derive(Clone, Debug, Serialize)]
pub(super) struct StateBody {
    state: &'static str,
    worker_id: String,
    /// Why the connector has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    trace: Option<String>,
}

#[derive(Debug, Serialize)]
pub(super) struct TaskStateBody {
    id: u32,
    #[serde(flatten)]
    state: StateBody,
}

impl InfoBody {
    pub(super) fn new(connector: &ConnectorDescription, activity: ConnectorActivity) -> Self {
        let has_task = activity != ConnectorActivity::Stopped;
        Self {
            name: connector.name.to_string(),
            config: config(connector),
            tasks: Vec::from_iter(has_task.then(|| TaskId::of(connector))),
            kind: SOURCE,
        }
    }
}

impl TaskId {
    fn of(connector: &ConnectorDescription) -> Self {
        Self {
            connector: connector.name.to_string(),
            task: TASK,
        }
    }
}

impl From<&ConnectorDescription> for TaskBody {
    fn from(connector: &ConnectorDescription) -> Self {
        Self {
            id: TaskId::of(connector),
            config: config(connector),
        }
    }
}

impl StatusBody {
    pub(super) fn new(connector: &ConnectorDescription, details: &ConnectorDetails) -> Self {
        let state = StateBody::new(connector, details);
        let task = (state.state != STOPPED).then(|| TaskStateBody {
            id: TASK,
            state: state.clone(),
        });
        Self {
            name: connector.name.to_string(),
            connector: state,
            tasks: Vec::from_iter(task),
            kind: SOURCE,
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.connector.trace.is_some()
    }

    /// The state of the only task. A stopped connector has none.
    pub(super) fn into_task(mut self) -> Option<TaskStateBody> {
        self.tasks.pop()
    }
}

impl StateBody {
    fn new(connector: &ConnectorDescription, details: &ConnectorDetails) -> Self {
        let idle = match details.activity {
            ConnectorActivity::Stopped => STOPPED,
            _ => "PAUSED",
        };
        let Some(state) = &connector.state else {
            return Self {
                state: if connector.is_paused {
                    idle
                } else {
                    "UNASSIGNED"
                },
                worker_id: String::new(),
                trace: None,
            };
        };
        let name = match state.phase {
            // It captures nothing, and will report that within a second.
            ConnectorPhase::Starting if connector.is_paused => idle,
            // The task of Debezium also stays in this state after its snapshot.
            ConnectorPhase::Stopped if details.is_finished => "RUNNING",
            ConnectorPhase::Starting => "UNASSIGNED",
            ConnectorPhase::Copying | ConnectorPhase::Streaming => "RUNNING",
            ConnectorPhase::Paused => idle,
            ConnectorPhase::Failing | ConnectorPhase::Stopped => "FAILED",
        };
        Self {
            state: name,
            worker_id: format!("node-{}", state.node),
            trace: (name == "FAILED").then(|| state.detail.clone()),
        }
    }
}

/// The properties. Kafka Connect always includes the name.
pub(super) fn config(connector: &ConnectorDescription) -> BTreeMap<String, String> {
    let mut config = connector.properties.clone();
    config.insert("name".to_owned(), connector.name.to_string());
    config
}
