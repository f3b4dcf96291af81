//! Compatibility with earlier releases: their data, their nodes and their interfaces.

mod rolling_upgrade;
mod stored_data;
