//! The HTTP port.

mod broken_bodies;
mod cluster;
mod common_clients;
mod connectors;
mod failover;
mod http_2;
mod manage;
mod publish;
mod read;
mod schemas;
mod search;
mod spellings;
mod subscriptions;
