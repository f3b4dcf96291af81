//! Translates between the terms of Kafka and those of Flotilla: ACLs, quotas and settings.

pub(crate) mod acl;
pub(crate) mod acl_user;
pub(crate) mod broker_settings;
pub(crate) mod group_values;
pub(crate) mod quotas;
pub(crate) mod setting;
pub(crate) mod topic_settings;
