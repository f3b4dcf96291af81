//! The defaults of clusters for topics. A restored topic has the values that it had, whatever the defaults of both clusters are.

use std::collections::BTreeMap;

use flotilla_client::{Admin, ErrorCode};
use flotilla_config::TopicConfig;

use crate::error::CommandError;

type Config = BTreeMap<String, String>;

pub(super) async fn read(admin: &Admin) -> Result<Config, CommandError> {
    match admin.topic_defaults().await {
        // The node is of a release without defaults.
        Err(error) if error.code() == ErrorCode::InvalidArgument => Ok(Config::new()),
        read => read.map_err(CommandError::cluster("read the defaults of topics")),
    }
}

/// Adds the values that an exported topic has from the `defaults` of its cluster.
pub(super) fn to_save(exported: &Config, defaults: &Config) -> Config {
    let mut config = defaults.clone();
    config.extend(exported.clone());
    config
}

/// Adds the built-in values that the `defaults` of the new cluster would replace.
pub(super) fn to_restore(saved: &Config, defaults: &Config) -> Config {
    let mut config = saved.clone();
    for (key, built_in) in TopicConfig::default().entries() {
        if defaults.contains_key(key) {
            config.entry(key.to_owned()).or_insert(built_in);
        }
    }
    config
}
