//! Changes the settings of brokers. Those of the default broker are the defaults of the cluster for topics. A single node has its
//! settings in its files.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::Client;
use flotilla_net::Conditions;
use flotilla_types::limits::NAME_BYTES_MAX;

use super::response_error::ResponseError;
use crate::codec::errors::KafkaError;
use crate::mapping::broker_settings::{can_be_ignored, with_cluster_default};
use crate::mapping::topic_settings::{ClusterDefaults, Operation};

/// How long `doctor` names a setting that was accepted and not stored.
const REPORT_DURATION: Duration = Duration::from_secs(24 * 60 * 60);

/// A change of the defaults of the cluster, by our keys.
#[derive(Default)]
pub(super) struct BrokerChanges {
    set: BTreeMap<String, String>,
    reset: Vec<String>,
    /// Kafka's names of the settings that are accepted and not stored.
    ignored: Vec<String>,
}

impl BrokerChanges {
    /// An empty `broker` is the default broker. Resetting any other setting succeeds, because clients have never set it. Tools do
    /// that with the throttles after a reassignment.
    pub(super) fn of(
        broker: &str,
        operations: &[(String, Operation)],
    ) -> Result<Self, ResponseError> {
        let last: BTreeMap<_, _> = operations
            .iter()
            .map(|(name, operation)| (name, operation))
            .collect();
        let mut changes = Self::default();
        for (name, operation) in last {
            let found = with_cluster_default().find(|(_, theirs)| theirs == name);
            let key = found
                .filter(|_| broker.is_empty())
                .map(|(key, _)| key.to_owned());
            match (key, operation) {
                (Some(key), Operation::Set(value)) => {
                    changes.set.insert(key, value.trim().to_owned());
                }
                (Some(key), Operation::Reset) => changes.reset.push(key),
                (None, Operation::Reset) => {}
                (None, _) if can_be_ignored(name) => changes.ignored.push(name.clone()),
                _ => return Err(unchangeable(name)),
            }
        }
        Ok(changes)
    }

    /// Resets all defaults that these changes do not set.
    pub(super) fn reset_others(&mut self) {
        let all = with_cluster_default().map(|(key, _)| key.to_owned());
        self.reset = all.filter(|key| !self.set.contains_key(key)).collect();
    }

    /// Leaves out resets that change nothing. They also succeed while some nodes do not support defaults.
    pub(super) fn skip_needless_resets(&mut self, present: &ClusterDefaults) {
        self.reset.retain(|key| present.contains_key(key));
    }

    pub(super) async fn validate(self, client: &Client) -> Result<(), ResponseError> {
        if self.is_empty() {
            return Ok(());
        }
        let previewed = client
            .admin()
            .preview_topic_defaults(self.set, self.reset)
            .await;
        previewed.map(drop).map_err(ResponseError::of_cluster)
    }

    pub(super) async fn apply(
        self,
        client: &Client,
        conditions: &Conditions,
    ) -> Result<(), ResponseError> {
        if !self.is_empty() {
            let altered = client
                .admin()
                .alter_topic_defaults(self.set, self.reset)
                .await;
            altered.map_err(ResponseError::of_cluster)?;
        }
        for setting in &self.ignored {
            let setting = &setting[..setting.floor_char_boundary(NAME_BYTES_MAX)];
            let message =
                format!("a Kafka client has set {setting} for brokers, which has no effect here");
            conditions.raise_for("kafka-setting-ignored", setting, message, REPORT_DURATION);
        }
        Ok(())
    }

    fn is_empty(&self) -> bool {
        self.set.is_empty() && self.reset.is_empty()
    }
}

fn unchangeable(name: &str) -> ResponseError {
    let names: Vec<_> = with_cluster_default().map(|(_, theirs)| theirs).collect();
    let message = format!(
        "{name} cannot be changed in this way: clients can set only {}, and only for all brokers (--entity-default). Set other \
         defaults on each topic, and settings of a node in its configuration",
        names.join(", ")
    );
    ResponseError::new(KafkaError::INVALID_REQUEST, message)
}
