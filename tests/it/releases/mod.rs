//! Compatibility with earlier releases: their data, their nodes and their interfaces.

mod aged_data;
mod connectors;
mod contracts;
mod listings;
mod message_ids;
mod rolling_upgrade;
mod samples;
mod stored_data;
