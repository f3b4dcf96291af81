//! The arguments of `apply`, `diff`, `export` and `validate`.

use std::path::PathBuf;

use clap::Args;

use crate::source::Source;

#[derive(Args, Clone, Debug)]
pub struct ApplyArgs {
    /// Topics file in YAML or JSON format; - means stdin
    #[arg(short, long, value_name = "FILE", value_parser = Source::parse)]
    pub(super) file: Source,
    /// Delete topics that are not in the file, with their records; protected topics are kept. If the file has
    /// subscriptions, connectors, quotas or rules, the others are deleted too
    #[arg(long)]
    pub(super) prune: bool,
    /// Show the changes without making them
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Delete topics, subscriptions, connectors, quotas and rules without confirmation
    #[arg(long, conflicts_with = "dry_run")]
    pub(super) yes: bool,
    /// Fail if topics, subscriptions or connectors have changed since `diff -o json` or `export` printed this etag
    #[arg(long, value_name = "ETAG")]
    pub(super) if_etag: Option<String>,
}

#[derive(Args, Clone, Debug)]
pub struct DiffArgs {
    /// Topics file in YAML or JSON format; - means stdin
    #[arg(short, long, value_name = "FILE", value_parser = Source::parse)]
    pub(super) file: Source,
    /// Treat everything that `apply --prune` would delete as a difference
    #[arg(long)]
    pub(super) prune: bool,
    /// Exit with code 9 if there are differences
    #[arg(long)]
    pub(super) exit_code: bool,
}

#[derive(Args, Clone, Debug)]
pub struct ExportArgs {
    /// Output file [default: stdout]
    #[arg(short, long, value_name = "FILE")]
    pub(super) file: Option<PathBuf>,
    /// Overwrite an existing file
    #[arg(long, requires = "file")]
    pub(super) force: bool,
    /// Also export the access rules
    #[arg(long)]
    pub(super) rules: bool,
}

#[derive(Args, Clone, Debug)]
pub struct ValidateArgs {
    /// Topics file in YAML or JSON format; - means stdin
    #[arg(short, long, value_name = "FILE", value_parser = Source::parse)]
    pub(super) file: Source,
}
