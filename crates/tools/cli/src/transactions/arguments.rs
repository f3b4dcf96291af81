//! The arguments of `transaction`.

use std::convert::Infallible;

use clap::{Args, Subcommand};
use flotilla_client::internal::group_names::id_of;

use crate::prompt::Confirmation;

#[derive(Clone, Debug, Subcommand)]
pub enum TransactionCommand {
    /// List the transactions that have not ended
    List(ListArgs),
    /// Show the state, partitions and groups of a transaction
    Describe(DescribeArgs),
    /// Abort an open transaction, so that readers continue; its records and offsets are discarded
    ///
    /// On a terminal, the command asks for confirmation.
    Abort(AbortArgs),
}

#[derive(Args, Clone, Debug)]
pub struct ListArgs {
    /// Also list the transactional ids whose last transaction has ended
    #[arg(long)]
    pub(super) all: bool,
}

#[derive(Args, Clone, Debug)]
pub struct DescribeArgs {
    /// Transactional id
    #[arg(value_parser = parse_id)]
    pub(super) id: String,
}

#[derive(Args, Clone, Debug)]
pub struct AbortArgs {
    /// Transactional id
    #[arg(value_parser = parse_id)]
    pub(super) id: String,
    #[command(flatten)]
    pub(super) confirmation: Confirmation,
}

fn parse_id(text: &str) -> Result<String, Infallible> {
    Ok(id_of(text))
}
