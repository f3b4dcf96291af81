//! Creates the topics of tables before their first event, so that subscriptions and consumers can be set up beforehand.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_cdc_config::ConnectorSettings;
use flotilla_client::TopicName;
use flotilla_postgres::pgoutput::RelationId;
use flotilla_postgres::{PostgresError, Session};
use tokio::time::{Instant, timeout};

use crate::access::TopicAccess;
use crate::capture::progress_log::ProgressLog;
use crate::change::Table;
use crate::pipeline::topic_of;
use crate::progress::{Event, TopicEvent};
use crate::sink::open_topic;

/// How long the capture waits for topics at its start, and at each later call.
const FIRST_BUDGET: Duration = Duration::from_secs(10);
const BUDGET: Duration = Duration::from_millis(500);
const TOPIC_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(30);

pub(in crate::capture) struct EarlyTopics {
    access: TopicAccess,
    budget: Duration,
    /// Tables that need nothing more.
    done: BTreeSet<String>,
    /// Tables that are tried again at `retry_at`.
    failed: BTreeSet<String>,
    retry_at: Instant,
    warning: Option<String>,
}

struct OpenedTopic {
    name: String,
    id: u64,
}

impl EarlyTopics {
    pub(in crate::capture) fn new(access: TopicAccess) -> Self {
        Self {
            access,
            budget: FIRST_BUDGET,
            done: BTreeSet::new(),
            failed: BTreeSet::new(),
            retry_at: Instant::now(),
            warning: None,
        }
    }

    /// Creates some of the missing topics. A refusal stops the connector only when the table has an event.
    pub(in crate::capture) async fn create(
        &mut self,
        session: &Session,
        settings: &ConnectorSettings,
        progress: &mut ProgressLog,
    ) -> Result<(), PostgresError> {
        if !settings.lifecycle.creates_topics {
            return Ok(());
        }
        let deadline = Instant::now() + std::mem::replace(&mut self.budget, BUDGET);
        if self.failed.is_empty() || Instant::now() >= self.retry_at {
            self.failed.clear();
            self.warning = None;
        }
        let mut opened = Vec::new();
        for (name, mark) in &progress.current().continuity.tables {
            let is_known = self.done.contains(name) || self.failed.contains(name);
            if is_known || mark.is_away {
                continue;
            }
            if Instant::now() >= deadline {
                let warning = format!("the topics of {name} and later tables are being created");
                self.warning.get_or_insert(warning);
                break;
            }
            let definition = session.table(RelationId(mark.id)).await?;
            let table = definition.as_ref().map(Table::of_catalog);
            match self.create_for(settings, table).await {
                Ok(topic) => {
                    opened.extend(topic);
                    self.done.insert(name.clone());
                }
                Err(reason) => {
                    self.warning = Some(format!("{name} has no topic yet: {reason}"));
                    self.failed.insert(name.clone());
                    self.retry_at = Instant::now() + RETRY_DELAY;
                }
            }
        }
        // A topic that Debezium has filled is watched before its first event. A saved id stays, so that a deletion is found.
        for OpenedTopic { name, id } in opened {
            if !progress.current().topics.ids.contains_key(&name) {
                progress.apply(Event::Topics(TopicEvent::Found { name, id: Some(id) }));
            }
        }
        Ok(())
    }

    pub(in crate::capture) fn warning(&self) -> Option<String> {
        self.warning.clone()
    }

    async fn create_for(
        &self,
        settings: &ConnectorSettings,
        table: Option<Table>,
    ) -> Result<Option<OpenedTopic>, String> {
        let table = table.filter(|table| !settings.is_only_for_signals(&table.schema, &table.name));
        let Some((topic, has_keys)) = table.and_then(|table| topic_of(settings, &table)) else {
            return Ok(None);
        };
        let topic = TopicName::parse(&topic).map_err(|error| error.to_string())?;
        let opening = open_topic(&self.access, settings, &topic, has_keys);
        match timeout(TOPIC_TIMEOUT, opening).await {
            Ok(Ok(opened)) => Ok(Some(OpenedTopic {
                name: topic.to_string(),
                id: opened.id.get(),
            })),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err(format!("the creation of {topic} takes too long")),
        }
    }
}
