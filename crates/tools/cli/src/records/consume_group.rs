//! `consume --group`: reads and prints records as a member of a consumer group.

use flotilla_client::{
    ConsumerConfig, GroupConfig, GroupConsumer, GroupId, OffsetSpec, Subscription,
};

use super::consume::{ConsumeError, Style, print_records};
use super::consume_arguments::ConsumeArgs;
use super::decoding::Decoding;
use crate::error::CommandError;
use crate::{Exit, GlobalOptions, Io};

/// The name of this program in `group describe`.
const CLIENT_NAME: &str = "flotilla consume";

/// Prints records until `--count` is reached or the command is interrupted. The offsets of printed records are
/// committed regularly and at the end.
pub(super) async fn consume_group(
    args: &ConsumeArgs,
    group: &GroupId,
    style: &Style,
    global: &GlobalOptions,
    io: &mut Io,
) -> Result<Exit, CommandError> {
    let operation = format!("read as a member of group {group}");
    let config = group_config(args, group, global)?;
    let joining = async {
        let client = args.connect(global, &mut io.output).await?;
        let consumer = client.group_consumer(config);
        let consumer = consumer.map_err(CommandError::cluster(operation.clone()))?;
        Ok((consumer, Decoding::new(args.decode, &client)))
    };
    let (mut consumer, decoding) = io.interrupt.unless_raised(joining).await?;
    let printed = print_records(&mut consumer, style, decoding, args.count, io).await;
    let is_all_printed = !matches!(printed, Err(ConsumeError::Local(_)));
    let ending = end(consumer, is_all_printed, group);
    let ended = io.interrupt.unless_raised(ending).await;
    let exit = match printed {
        Ok(exit) => exit,
        Err(ConsumeError::Cluster(error)) => return Err(CommandError::cluster(operation)(error)),
        Err(ConsumeError::Local(error)) => return Err(error),
    };
    ended.map(|()| exit)
}

/// Commits the offsets of printed records and leaves the group. Another member reads the records that could not be
/// printed.
async fn end(
    consumer: GroupConsumer,
    is_all_printed: bool,
    group: &GroupId,
) -> Result<(), CommandError> {
    let ended = if is_all_printed {
        consumer.close().await
    } else {
        consumer.leave().await
    };
    ended.map_err(CommandError::cluster(format!(
        "commit offsets and leave group {group}"
    )))
}

fn group_config(
    args: &ConsumeArgs,
    group: &GroupId,
    global: &GlobalOptions,
) -> Result<GroupConfig, CommandError> {
    let subscription = match &args.pattern {
        Some(pattern) => Subscription::Pattern(pattern.clone()),
        None => Subscription::Topics(args.topics.clone()),
    };
    let start = args.from.to_spec(global.now());
    if matches!(start, OffsetSpec::Offset(_)) {
        return Err(CommandError::usage(
            "--from cannot be an offset with --group: give start, end or a time, or set offsets with \
             `group reset`",
        ));
    }
    Ok(GroupConfig {
        client_name: CLIENT_NAME.to_owned(),
        start,
        consumer: ConsumerConfig {
            retry_timeout: global.timeout,
            ..ConsumerConfig::default()
        },
        ..GroupConfig::new(group.clone(), subscription)
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        consume: ConsumeArgs,
        #[command(flatten)]
        global: GlobalOptions,
    }

    fn config(line: &str) -> Result<GroupConfig, CommandError> {
        let line = Line::try_parse_from(line.split(' ')).unwrap();
        let group = line.consume.group.clone().unwrap();
        group_config(&line.consume, &group, &line.global)
    }

    #[test]
    fn group_subscribes_to_topics_or_pattern() {
        let named = config("consume a b --group g --from end").unwrap();
        assert!(matches!(named.subscription, Subscription::Topics(topics) if topics.len() == 2));
        assert_eq!(named.start, OffsetSpec::Latest);
        let matched = config("consume --group g --pattern ord.*").unwrap();
        let pattern = Subscription::Pattern("ord.*".to_owned());
        assert_eq!(matched.subscription, pattern);
        assert_eq!(matched.start, OffsetSpec::Earliest);
        matched.validate().unwrap();
    }

    #[test]
    fn group_cannot_start_at_an_offset() {
        let error = config("consume a --group g --from 17").unwrap_err();
        assert_eq!(error.exit(), Exit::Usage);
    }
}
