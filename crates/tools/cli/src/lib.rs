//! The client commands of the binary `flotilla`: topics, topics files, schemas, records, consumer groups, jobs,
//! access rules, the cluster, and benchmarks.
//!
//! This crate is a library, because one binary contains these commands and the server. It depends on clap, the public
//! Rust client and the schema crate. It does not depend on the configuration or the start of a server, nor on the
//! protocol between nodes.
//!
//! Data is written to stdout and everything else to stderr, both through [`Output`]. Every command ends with an
//! [`Exit`] code.

mod access;
mod archive;
mod archive_summary;
mod backup;
mod bench;
mod certificates;
mod cluster;
mod command;
mod completions;
mod connectors;
mod context;
mod contexts;
mod doctor;
mod error;
mod exit;
mod factor_warning;
mod generate;
mod global;
mod groups;
mod guidance;
mod hint;
mod import;
mod interrupt;
mod io;
mod jobs;
mod kbroker;
mod later_settings;
mod limits;
mod load_obstacle;
mod manifests;
pub mod notation;
mod order_warning;
mod output;
mod pace;
mod prepare;
mod promotion;
mod prompt;
mod quotas;
mod records;
mod registry_import;
mod scheduled;
mod schemas;
mod services;
mod source;
mod standby;
mod subjects;
mod subscriptions;
mod topics;
mod trace;
mod transactions;
mod values;
mod wrong_port;

pub use command::{ClientCommand, run};
pub use completions::{CompletionsArgs, complete_if_asked, write_completions};
pub use contexts::current_context;
pub use exit::Exit;
pub use global::GlobalOptions;
pub use guidance::with_guidance;
pub use interrupt::Interrupt;
pub use io::Io;
pub use manifests::read_yaml;
pub use output::{Output, OutputFormat, Table};
