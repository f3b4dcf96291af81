//! The connection of change capture to its database: silence, several hosts, certificates, encodings and standbys.

mod certificates;
mod connector;
mod failover;
mod relay;
mod silence;
