//! The arguments of `schema`.

use clap::{Args, Subcommand};
use flotilla_client::TopicName;

use crate::registry_import::ImportArgs;
use crate::source::Source;

#[derive(Clone, Debug, Subcommand)]
pub enum SchemaCommand {
    /// Create the first schema of a topic
    Create(GivenSchema),
    /// Add a new version to the schema of a topic
    Update(GivenSchema),
    /// Check whether a schema is valid for a topic, without changing the topic
    Check(GivenSchema),
    /// List the schema versions of a topic, or print one version
    List(ListArgs),
    /// Copy another schema registry into the subjects of this cluster, with the same ids
    ///
    /// The other registry must have Confluent's REST interface. All ids are checked before anything is changed. A second
    /// run adds what is new. `flotilla subject` shows the result.
    Import(ImportArgs),
}

/// A schema for a topic. On a terminal, the command prompts for missing arguments.
#[derive(Args, Clone, Debug)]
pub struct GivenSchema {
    /// Name of the topic
    #[arg(value_name = "TOPIC", value_parser = TopicName::parse)]
    pub(super) topic: Option<TopicName>,
    /// File with the JSON Schema; - means stdin
    #[arg(short, long, value_name = "FILE", value_parser = Source::parse)]
    pub(super) file: Option<Source>,
}

#[derive(Args, Clone, Debug)]
pub struct ListArgs {
    /// Name of the topic
    #[arg(value_name = "TOPIC", value_parser = TopicName::parse)]
    pub(super) topic: TopicName,
    /// Print the schema of this version
    #[arg(long, value_name = "N")]
    pub(super) version: Option<u32>,
}
