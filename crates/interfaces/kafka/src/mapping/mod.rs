//! Translates between the terms of Kafka and those of Flotilla: ACLs, group ids and topic settings.

pub(crate) mod acl;
pub(crate) mod group_names;
pub(crate) mod quotas;
pub(crate) mod topic_settings;
