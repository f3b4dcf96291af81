//! The arguments of `connector`.

use clap::{Args, Subcommand};
use flotilla_client::WorkName;

use super::verify::VerifyArgs;
use crate::access::OwnerArgs;
use crate::prompt::Confirmation;
use crate::source::Source;
use crate::values::{KeyValue, parse_key_value};

#[derive(Clone, Debug, Subcommand)]
pub enum ConnectorCommand {
    /// Write the changes of a PostgreSQL database to topics
    ///
    /// Takes the configuration file of a Debezium connector for PostgreSQL, or options. On a terminal, the command asks for
    /// missing values.
    Create(Box<CreateArgs>),
    /// List all connectors
    List,
    /// Show the state, the lag and the configuration of a connector
    #[command(alias = "describe")]
    Status(NameArgs),
    /// Change properties of a connector
    Alter(AlterArgs),
    /// Change the principal with whose rights a connector works
    ///
    /// The new owner must have the rights that the connector needs.
    SetOwner(OwnerArgs),
    /// Stop the capture until `connector resume`; the database keeps its log meanwhile
    Pause(NameArgs),
    /// Continue the capture
    Resume(NameArgs),
    /// Connect to the database again, for example after its settings were corrected
    Restart(NameArgs),
    /// Check the database's settings, permissions and tables, and print SQL that solves problems
    ///
    /// The exit code is 1 if there is an error.
    Doctor(NameArgs),
    /// Copy the rows of tables again, while changes are captured
    Resnapshot(TablesArgs),
    /// Take the topics of tables as they are, although they may lack changes
    ///
    /// This ends the gaps that `connector status` names, without a copy. It is recorded in the audit log.
    AcceptGaps(TablesArgs),
    /// Compare tables with their topics while both change, and name the keys that differ
    ///
    /// The exit code is 0 if no difference is left, 9 if keys differ, 6 if some tables or rows cannot be compared, and 1 if the
    /// verification fails. It runs on the node that captures, and continues if the command is interrupted.
    Verify(VerifyArgs),
    /// Print the position of a connector in the log of its database, as Kafka Connect does
    Offsets(NameArgs),
    /// Set the position at which a paused connector continues
    ///
    /// A connector without a replication slot takes over the existing slot `slot.name`. No table is copied.
    SetOffsets(SetOffsetsArgs),
    /// Let a paused connector start over with a new replication slot
    ///
    /// `snapshot.mode` decides whether the tables are copied. On a terminal, the command asks for confirmation.
    ResetOffsets(ResetOffsetsArgs),
    /// Drop the replication slot of a connector and delete it; its topics stay
    ///
    /// With slot.drop.on.stop=false, the slot is kept, and a new connector with the same name continues there. On a terminal,
    /// the command asks for confirmation.
    Delete(DeleteArgs),
    /// Drop the replication slot that a deleted connector has left; `flotilla doctor` lists these
    ///
    /// On a terminal, the command asks for confirmation.
    DropSlot(DropSlotArgs),
}

#[derive(Args, Clone, Debug)]
pub struct CreateArgs {
    /// Name of the connector [default: the name in the file]
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: Option<WorkName>,
    /// Configuration in JSON, as for Kafka Connect; - is stdin
    #[arg(short, long, value_name = "FILE", value_parser = Source::parse)]
    pub(super) file: Option<Source>,
    /// The database, as in postgres://user:password@host:5432/name
    #[arg(long, value_name = "URL")]
    pub(super) database: Option<String>,
    /// Tables to capture, as in public.orders,public.items [default: all]
    #[arg(long, value_name = "TABLES")]
    pub(super) tables: Option<String>,
    /// Publish the rows of tables named outbox as events
    #[arg(long)]
    pub(super) outbox: bool,
    /// Give the tables REPLICA IDENTITY FULL, so that `before` has the whole old row
    #[arg(long)]
    pub(super) replica_identity_full: bool,
    /// Take over the slot of Debezium and continue at these offsets, as Kafka Connect prints them; - is stdin
    #[arg(long, value_name = "FILE", value_parser = Source::parse)]
    pub(super) offsets: Option<Source>,
    /// Do not start the capture before `connector resume`
    #[arg(long)]
    pub(super) paused: bool,
    /// A property, as in snapshot.mode=never; can be repeated
    #[arg(long = "config", value_name = "KEY=VALUE", value_parser = parse_key_value)]
    pub(super) config: Vec<KeyValue>,
    /// Only check the configuration
    #[arg(long)]
    pub(super) dry_run: bool,
}

#[derive(Args, Clone, Debug)]
pub struct NameArgs {
    /// Name of the connector
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: WorkName,
}

#[derive(Args, Clone, Debug)]
pub struct AlterArgs {
    /// Name of the connector
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: WorkName,
    /// A property, as in snapshot.mode=never; can be repeated
    #[arg(long = "config", value_name = "KEY=VALUE", value_parser = parse_key_value, required_unless_present = "reset")]
    pub(super) config: Vec<KeyValue>,
    /// A property that gets its default back; can be repeated
    #[arg(long, value_name = "KEY")]
    pub(super) reset: Vec<String>,
}

#[derive(Args, Clone, Debug)]
pub struct TablesArgs {
    /// Name of the connector
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: WorkName,
    /// Only these tables, as in public.orders,public.items
    #[arg(long, value_name = "TABLES", value_delimiter = ',')]
    pub(super) tables: Vec<String>,
}

#[derive(Args, Clone, Debug)]
pub struct DeleteArgs {
    /// Name of the connector
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: WorkName,
    /// Also delete the connector if its replication slot cannot be dropped
    #[arg(long)]
    pub(super) force: bool,
    #[command(flatten)]
    pub(super) confirmation: Confirmation,
}

#[derive(Args, Clone, Debug)]
pub struct SetOffsetsArgs {
    /// Name of the connector
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: WorkName,
    /// Offsets in JSON, as Kafka Connect prints them; - is stdin
    #[arg(short, long, value_name = "FILE", value_parser = Source::parse, required_unless_present = "lsn")]
    pub(super) file: Option<Source>,
    /// A position between two transactions, as in 16/B374D848 or as a number
    #[arg(long, conflicts_with = "file")]
    pub(super) lsn: Option<String>,
}

#[derive(Args, Clone, Debug)]
pub struct ResetOffsetsArgs {
    /// Name of the connector
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: WorkName,
    #[command(flatten)]
    pub(super) confirmation: Confirmation,
}

#[derive(Args, Clone, Debug)]
pub struct DropSlotArgs {
    /// Name of the deleted connector
    #[arg(value_parser = WorkName::parse)]
    pub(super) name: WorkName,
    /// Forget the slot if it cannot be dropped
    #[arg(long)]
    pub(super) force: bool,
    #[command(flatten)]
    pub(super) confirmation: Confirmation,
}
