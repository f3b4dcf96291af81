//! The arguments of `job`.

use clap::Subcommand;

#[derive(Clone, Debug, Subcommand)]
pub enum JobCommand {
    /// List all jobs with their owners
    List,
}
