//! Names that properties had in older versions of Debezium.

/// Old names with the present ones.
pub(crate) const RENAMED: [(&str, &str); 13] = [
    ("column.blacklist", "column.exclude.list"),
    ("column.whitelist", "column.include.list"),
    ("database.server.name", "topic.prefix"),
    ("schema.blacklist", "schema.exclude.list"),
    ("schema.whitelist", "schema.include.list"),
    ("slot.drop_on_stop", "slot.drop.on.stop"),
    ("snapshot.lock_timeout.ms", "snapshot.lock.timeout.ms"),
    ("table.blacklist", "table.exclude.list"),
    ("table.whitelist", "table.include.list"),
    ("toasted.value.placeholder", "unavailable.value.placeholder"),
    ("topic.heartbeat.prefix.name", "topic.heartbeat.prefix"),
    ("heartbeat.topics.prefix", "topic.heartbeat.prefix"),
    ("transaction.topic", "topic.transaction"),
];
