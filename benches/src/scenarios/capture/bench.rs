//! A cluster and a database, with what all measurements of change capture need.

use std::time::Duration;

use anyhow::{Result, ensure};
use flotilla_client::admin::{ConnectorChange, ConnectorPhase, ConnectorState};
use flotilla_client::{Client, NewTopic, OffsetSpec, TopicName, WorkName};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::postgres::Postgres;
use tokio::time::{Instant, MissedTickBehavior, interval};

pub(super) const TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) struct Bench {
    pub(super) cluster: Cluster,
    pub(super) client: Client,
    pub(super) postgres: Postgres,
}

impl Bench {
    pub(super) async fn start(node_count: u64) -> Self {
        let options = ClusterOptions {
            node_count,
            settings: vec![("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned())],
        };
        let (cluster, postgres) = tokio::join!(
            Cluster::start_with(options),
            Postgres::start_with(&["shared_buffers=512MB", "max_wal_size=16GB"])
        );
        Self {
            client: cluster.client().await,
            cluster,
            postgres,
        }
    }

    /// Creates a connector for these tables, with a topic for each.
    pub(super) async fn connect(
        &self,
        name: &WorkName,
        tables: &[String],
        copy: &str,
    ) -> Result<Vec<TopicName>> {
        self.connect_with(name, tables, &[("snapshot.mode", copy)])
            .await
    }

    pub(super) async fn connect_with(
        &self,
        name: &WorkName,
        tables: &[String],
        more: &[(&str, &str)],
    ) -> Result<Vec<TopicName>> {
        let mut topics = Vec::new();
        for table in tables {
            let topic = TopicName::parse(table)?;
            let new = NewTopic::new(topic.clone());
            self.client.admin().create_topic(new).await?;
            topics.push(topic);
        }
        let properties = [
            ("database.url", self.postgres.url()),
            ("table.include.list", selected(tables)),
            ("topic.name.template", "${table}".to_owned()),
        ];
        let more = more.iter().map(|(key, value)| (*key, (*value).to_owned()));
        let properties = properties.into_iter().chain(more);
        let properties = properties.map(|(key, value)| (key.to_owned(), value));
        let admin = self.client.admin();
        admin
            .create_connector(name, properties.collect(), false)
            .await?;
        Ok(topics)
    }

    pub(super) async fn state(&self, name: &WorkName) -> Option<ConnectorState> {
        let described = self.client.admin().describe_connector(name).await;
        described.ok()?.state
    }

    pub(super) async fn wait_until_streaming(&self, name: &WorkName) {
        until("the connector is streaming", TIMEOUT, async || {
            let state = self.state(name).await?;
            (state.phase == ConnectorPhase::Streaming).then_some(())
        })
        .await;
    }

    pub(super) async fn set_paused(&self, name: &WorkName, is_paused: bool) -> Result<()> {
        let change = ConnectorChange {
            paused: Some(is_paused),
            ..ConnectorChange::default()
        };
        self.client.admin().alter_connector(name, change).await?;
        Ok(())
    }

    /// The number of records that all topics together have had.
    pub(super) async fn record_count(&self, topics: &[TopicName]) -> Result<u64> {
        let mut count = 0;
        for topic in topics {
            let admin = self.client.admin();
            for end in admin.list_offsets(topic, &[], OffsetSpec::Latest).await? {
                count += end.offset?.get();
            }
        }
        Ok(count)
    }

    /// Waits until the topics have this many records together.
    pub(super) async fn wait_for_records(&self, topics: &[TopicName], count: u64) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            // While a node is down, there may be no response.
            let found = self.record_count(topics).await.unwrap_or_default();
            if found >= count {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "{found} of {count} records have arrived"
            );
        }
    }
}

/// A list of tables for `table.include.list`, which Debezium has, too.
pub(super) fn selected(tables: &[String]) -> String {
    let tables = tables.iter().map(|table| format!("public.{table}"));
    tables.collect::<Vec<_>>().join(",")
}
