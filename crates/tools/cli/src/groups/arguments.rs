//! The arguments of `group`.

use clap::{Args, Subcommand};
use flotilla_client::{GroupId, PartitionIndex, TopicName};

use crate::prompt::Confirmation;
use crate::records::Start;
use crate::values::{parse_group, parse_partition};

#[derive(Clone, Debug, Subcommand)]
pub enum GroupCommand {
    /// List all consumer groups, with their last use
    List,
    /// Show the members, committed offsets and lag of a group
    Describe(DescribeArgs),
    /// Delete groups without members, with their offsets; this cannot be undone
    ///
    /// On a terminal, the command asks for confirmation. If a group cannot be deleted, the command continues with the others,
    /// and ends with an error. With -o json, it prints one line for each deleted group.
    Delete(DeleteArgs),
    /// Set the committed offsets of a group without members
    Reset(ResetArgs),
}

#[derive(Args, Clone, Debug)]
pub struct DescribeArgs {
    /// Id of the group
    #[arg(value_parser = parse_group)]
    pub(super) group: GroupId,
}

#[derive(Args, Clone, Debug)]
pub struct DeleteArgs {
    /// Ids of the groups
    #[arg(value_name = "GROUP", required = true, value_parser = parse_group)]
    pub(super) groups: Vec<GroupId>,
    #[command(flatten)]
    pub(super) confirmation: Confirmation,
}

#[derive(Args, Clone, Debug)]
pub struct ResetArgs {
    /// Id of the group; a missing group is created
    #[arg(value_parser = parse_group)]
    pub(super) group: GroupId,
    /// Topic whose offsets to set
    #[arg(long, value_name = "TOPIC", value_parser = TopicName::parse)]
    pub(super) topic: TopicName,
    /// Partition whose offset to set; can be repeated [default: all partitions of the topic]
    #[arg(long = "partition", value_name = "N", value_parser = parse_partition)]
    pub(super) partitions: Vec<PartitionIndex>,
    /// New position: earliest, latest, an offset, a time such as 2024-05-01T12:00:00Z, @ followed by
    /// seconds or milliseconds since 1970, or a time before now such as -10m
    #[arg(
        long,
        value_name = "PLACE",
        value_parser = parse_position,
        allow_hyphen_values = true
    )]
    pub(super) to: Start,
    /// Show the new offsets without committing them
    #[arg(long, conflicts_with = "yes")]
    pub(super) dry_run: bool,
    /// Commit the new offsets. Without --yes or --dry-run, the command shows them and ends with an error
    #[arg(long)]
    pub(super) yes: bool,
}

/// Accepts the same values as `consume --from`, and `earliest` and `latest`.
fn parse_position(text: &str) -> Result<Start, String> {
    match text {
        "earliest" => Ok(Start::Earliest),
        "latest" => Ok(Start::Latest),
        other => Start::parse(other).map_err(|_| {
            "expected earliest, latest, an offset, an RFC 3339 time, @ followed by seconds or milliseconds \
             since 1970, or a time before now such as -10m"
                .to_owned()
        }),
    }
}

#[cfg(test)]
mod tests {
    use flotilla_client::Offset;

    use super::*;

    #[test]
    fn position_is_a_keyword_an_offset_or_a_time() {
        assert_eq!(parse_position("earliest"), Ok(Start::Earliest));
        assert_eq!(parse_position("latest"), Ok(Start::Latest));
        assert_eq!(parse_position("17"), Ok(Start::Offset(Offset::new(17))));
        assert_eq!(parse_position("-1h"), Ok(Start::Ago { millis: 3_600_000 }));
        assert!(parse_position("first").unwrap_err().contains("earliest"));
    }
}
