//! The properties of a message that an expression can name.

pub(crate) const HEADERS: &str = "headers";
pub(crate) const KEY: &str = "key";
pub(crate) const MESSAGE: &str = "message";
pub(crate) const MESSAGE_TYPE: &str = "message_type";
pub(crate) const OFFSET: &str = "offset";
pub(crate) const PARTITION: &str = "partition";
pub(crate) const PUBLISH_TIME: &str = "publish_time";
pub(crate) const TOPIC: &str = "topic";
pub(crate) const NAMES: [&str; 8] = [
    HEADERS,
    KEY,
    MESSAGE,
    MESSAGE_TYPE,
    OFFSET,
    PARTITION,
    PUBLISH_TIME,
    TOPIC,
];
