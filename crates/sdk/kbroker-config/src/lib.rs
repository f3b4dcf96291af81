//! The files in the directory `.kavak`, with which services configure the SDK of KBroker.
//!
//! `.kavak/config.yaml` is for services that publish, `.kavak/auth/*.yaml` for services that receive. Both are looked for
//! in the working directory. This crate does not know what the settings are used for.

mod allowed_clients;
mod config;
mod file;

pub use allowed_clients::AllowedClients;
pub use config::KavakConfig;
pub use file::KavakError;
