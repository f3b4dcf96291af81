//! The commands of `standby`.

mod lost_records;

use clap::Subcommand;
use flotilla_client::admin::ArchiveRole;

use self::lost_records::LostRecordsArgs;
use crate::context::Context;
use crate::error::CommandError;
use crate::promotion::{self, PromoteArgs, describe};
use crate::{Exit, archive};

#[derive(Clone, Debug, Subcommand)]
pub enum StandbyCommand {
    /// Show the last point that the standby has verified, and what stands in the way of a promotion
    Status {
        /// Exit with code 1 unless the cluster is a standby whose last point is recent, complete and usable
        #[arg(long)]
        check: bool,
    },
    /// Make the standby the primary
    ///
    /// It continues from the last recovery point, and the former primary retires.
    Promote(PromoteArgs),
    /// On a retired cluster: save the records that its successor lacks
    LostRecords(LostRecordsArgs),
}

pub(crate) async fn run(
    command: StandbyCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    match command {
        StandbyCommand::Status { check } => {
            let is_standby =
                describe(&context.global.admin().await?).await?.role == Some(ArchiveRole::Standby);
            if !is_standby {
                context.output.note("this cluster is no standby");
            }
            let exit = archive::status(check, context).await?;
            Ok(if check && !is_standby {
                Exit::Failed
            } else {
                exit
            })
        }
        StandbyCommand::Promote(args) => promotion::run(args, context).await,
        StandbyCommand::LostRecords(args) => lost_records::run(args, context).await,
    }
}
