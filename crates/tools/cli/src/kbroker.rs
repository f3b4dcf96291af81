//! `kbroker`: commands with the syntax of KBroker, for users who migrate from it.
//!
//! The commands are the same as without `kbroker`, except that `topic create` uses the profile `kbroker`.

use clap::Subcommand;
use flotilla_config::TopicProfile;

use crate::Exit;
use crate::connectors::{self, ConnectorCommand};
use crate::context::Context;
use crate::error::CommandError;
use crate::schemas::{self, SchemaCommand};
use crate::subscriptions::{self, SubscriptionCommand};
use crate::topics::{self, TopicCommand};

#[derive(Clone, Debug, Subcommand)]
pub enum KbrokerCommand {
    /// Same as `flotilla topic`, but new topics have the profile kbroker by default
    #[command(subcommand)]
    Topic(TopicCommand),
    /// Same as `flotilla schema`
    #[command(subcommand)]
    Schema(SchemaCommand),
    /// Same as `flotilla subscription`
    #[command(subcommand)]
    Subscription(SubscriptionCommand),
    /// Same as `flotilla connector`
    #[command(subcommand)]
    Connector(ConnectorCommand),
}

pub(crate) async fn run(
    command: KbrokerCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    match command {
        KbrokerCommand::Topic(command) => {
            topics::run(command.with_profile(TopicProfile::KBROKER), context).await
        }
        KbrokerCommand::Schema(command) => schemas::run(command, context).await,
        KbrokerCommand::Subscription(command) => subscriptions::run(command, context).await,
        KbrokerCommand::Connector(command) => connectors::run(command, context).await,
    }
}
