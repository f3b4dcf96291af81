//! The limits that a cluster can grow into. `docs/growth.md` lists them.

use crate::core::errors::TOO_MANY_GROUPS_ADVICE;

pub(super) struct Limit {
    /// The label of the metric, and the subject of the condition. It never changes.
    pub(super) name: &'static str,
    pub(super) unit: &'static str,
    pub(super) advice: &'static str,
}

pub(super) const ACCESS_RULES: Limit = Limit {
    name: "access_rules",
    unit: "access rules",
    advice: "revoke unused rules, or combine rules with * or a scope",
};

pub(super) const CONNECTOR_PROGRESS_BYTES: Limit = Limit {
    name: "connector_progress_bytes",
    unit: "bytes of progress",
    advice: "it remembers dropped tables and former topics, so replace it with a new connector",
};

pub(super) const CONSUMER_GROUPS: Limit = Limit {
    name: "consumer_groups",
    unit: "consumer groups",
    advice: TOO_MANY_GROUPS_ADVICE,
};

pub(super) const GROUP_SETTINGS: Limit = Limit {
    name: "group_settings",
    unit: "groups with settings",
    advice: "reset those of unused groups with Kafka's tools",
};

pub(super) const JOBS: Limit = Limit {
    name: "jobs",
    unit: "jobs with an owner",
    advice: "release unused jobs",
};

pub(super) const KEYS: Limit = Limit {
    name: "keys",
    unit: "API keys and users",
    advice: "delete unused ones",
};

pub(super) const PRINCIPAL_SCHEMA_BYTES: Limit = Limit {
    name: "principal_schema_bytes",
    unit: "bytes of schemas",
    advice: "delete its unused subjects permanently",
};

pub(super) const QUOTAS: Limit = Limit {
    name: "quotas",
    unit: "quotas",
    advice: "delete those of former principals",
};

pub(super) const RECOVERIES: Limit = Limit {
    name: "recoveries",
    unit: "recoveries and restores in its history",
    advice: "move its topics to a new cluster",
};

pub(super) const RECOVERY_POINT_BYTES: Limit = Limit {
    name: "recovery_point_bytes",
    unit: "bytes",
    advice: "delete unused groups and topics",
};

pub(super) const REPLICAS: Limit = Limit {
    name: "replicas",
    unit: "replicas",
    advice: "add nodes, or delete unused services and topics, such as the dead-letter topics (NAME_errors) of \
             deleted subscriptions",
};

pub(super) const SCHEDULED_MESSAGES: Limit = Limit {
    name: "scheduled_messages",
    unit: "waiting messages",
    advice: "cancel messages, or spread them over more keys",
};

pub(super) const SCHEMA_BYTES: Limit = Limit {
    name: "schema_bytes",
    unit: "bytes of schemas",
    advice: "delete unused topics, or delete subjects permanently",
};

pub(super) const SERVICE_INSTANCES: Limit = Limit {
    name: "service_instances",
    unit: "instances of services",
    advice: "run fewer instances",
};

pub(super) const SERVICE_TYPES: Limit = Limit {
    name: "service_types",
    unit: "types of services",
    advice: "delete unused ones with `flotilla service delete`",
};

pub(super) const SINGLE_COMMITS: Limit = Limit {
    name: "single_commits",
    unit: "recent transactions of one call",
    advice: "use producers that keep their transactional ids",
};

pub(super) const SUBJECT_VERSIONS: Limit = Limit {
    name: "subject_versions",
    unit: "versions",
    advice: "delete unused versions permanently",
};

pub(super) const SUBSCRIPTIONS_AND_CONNECTORS: Limit = Limit {
    name: "subscriptions_and_connectors",
    unit: "subscriptions and connectors",
    advice: "delete unused ones",
};

pub(super) const TOPIC_SCHEMA_BYTES: Limit = Limit {
    name: "topic_schema_bytes",
    unit: "bytes of schemas",
    advice: "continue in a new topic with the schema registry, whose versions can be deleted",
};

pub(super) const TOPIC_SCHEMA_VERSIONS: Limit = Limit {
    name: "topic_schema_versions",
    unit: "schema versions",
    advice: "upgrade all nodes if the limit is 100, or continue in a new topic with the schema registry",
};

pub(super) const TRANSACTIONAL_IDS: Limit = Limit {
    name: "transactional_ids",
    unit: "transactional ids",
    advice: "let producers keep their ids, or lower broker.transactional_id_expiry_ms",
};
