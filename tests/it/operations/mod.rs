//! The command line, backups, monitoring and tracing.

mod archive;
mod backup;
mod command_line;
mod growth;
mod health;
mod import;
mod last_points;
pub(crate) mod memory;
mod memory_load;
mod monitoring;
mod real_files;
mod repairs;
mod spans;
mod standby;
mod takeover;
mod terminal;
mod trace;
mod trace_sources;
