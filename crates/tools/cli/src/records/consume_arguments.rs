//! The arguments of `consume`.

use clap::Args;
use flotilla_client::{Client, GroupId, PartitionIndex, TopicName};

use super::print_format::PrintFormat;
use super::start::Start;
use crate::error::CommandError;
use crate::values::parse_partition;
use crate::{GlobalOptions, Output};

#[derive(Args, Clone, Debug)]
pub struct ConsumeArgs {
    /// Topic to read; several are possible with --group
    #[arg(
        value_name = "TOPIC",
        value_parser = TopicName::parse,
        required_unless_present = "pattern"
    )]
    pub(super) topics: Vec<TopicName>,
    /// Read as a member of this consumer group. The members share the partitions. Reading starts at the
    /// committed offsets of the group, and the offsets of printed records are committed. The command waits
    /// for new records until --count is reached or it is interrupted
    #[arg(long, value_name = "GROUP", value_parser = crate::values::parse_group, conflicts_with = "partitions")]
    pub(super) group: Option<GroupId>,
    /// With --group: read all topics whose full name matches this regular expression, including new ones
    #[arg(
        long,
        value_name = "REGEX",
        requires = "group",
        conflicts_with = "topics"
    )]
    pub(super) pattern: Option<String>,
    /// Partition to read; can be repeated [default: all partitions]
    #[arg(long = "partition", value_name = "N", value_parser = parse_partition)]
    pub(super) partitions: Vec<PartitionIndex>,
    /// Start position: start, end, an offset, a time such as 2024-05-01T12:00:00Z, @ followed by seconds or
    /// milliseconds since 1970, or a time before now such as -10m. With --group, it applies only to
    /// partitions without a committed offset
    #[arg(
        long,
        value_name = "PLACE",
        value_parser = Start::parse,
        allow_hyphen_values = true,
        default_value = "start"
    )]
    pub(super) from: Start,
    /// Stop after this many records
    #[arg(long, value_name = "N")]
    pub(super) count: Option<u64>,
    /// Wait for new records. Without it, the command stops at the current end of the log
    #[arg(short, long)]
    pub(super) follow: bool,
    /// Format of a record: %k key, %v value, %t topic, %p partition, %o offset, %T timestamp in ms,
    /// %h headers, %% percent sign, and the escape sequences \n \t \r \0 \\ [default: %v\n]
    #[arg(long, value_name = "FORMAT", value_parser = PrintFormat::parse)]
    pub(super) format: Option<PrintFormat>,
    /// Print keys and values that name a schema of the registry as JSON. If one cannot be decoded, it is printed as it is
    /// stored, with a warning
    #[arg(long)]
    pub(super) decode: bool,
    /// Read from replicas in this zone (node.zone) where there are current ones [default: from the leaders]
    #[arg(long, value_name = "ZONE")]
    zone: Option<String>,
}

impl ConsumeArgs {
    /// Connects a client that reads from the zone.
    pub(super) async fn connect(
        &self,
        global: &GlobalOptions,
        output: &mut Output,
    ) -> Result<Client, CommandError> {
        let client = global.connect().await?;
        let Some(zone) = &self.zone else {
            return Ok(client);
        };
        let zones = client.admin().list_zones().await;
        let zones = zones.map_err(CommandError::cluster("read the zones of the nodes"))?;
        if !zones.values().any(|known| known == zone) {
            output.note(format_args!(
                "warning: no node is in zone {zone}: reading from the leaders"
            ));
        }
        Ok(client.in_zone(zone))
    }
}
