//! Finds the messages that rewinds and redrives refer to.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::admin::RedriveOptions;
use flotilla_client::{
    ApiError, Client, ClientError, ConsumerRecord, Decoding, ErrorCode, Offset, OffsetSpec,
    PartitionIndex, Timestamp, TopicId, TopicName,
};
use flotilla_filter::Filter;
use flotilla_selection::{Decider, Decision, Rules, redrive_decoding};
use tokio::time::sleep;

use crate::context::Context;
use crate::progress::{Ledger, Letters, Origin, Ranges, Redrive, Selection, Selections};
use crate::reading::Rewind;
use crate::topic::{fetch_again, offsets};

/// Maximum number of ranges in the selection of a redrive and in what it leaves, so that the progress fits into a record.
const RANGES_MAX: usize = 100_000;
/// Delay before dead letters are read again that a node does not have yet.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The topics of a subscription, and the client to query them.
#[derive(Clone)]
pub(crate) struct Topics {
    client: Client,
    /// For the filters of redrives.
    decider: Decider,
    decoding: Decoding,
    /// The topic of the subscription.
    source: TopicName,
    dead_letters: TopicName,
}

/// Progress of earlier redrives, and the dead-letter topic that it refers to.
#[derive(Clone, Debug)]
pub(crate) struct Redriven {
    topic: Option<TopicId>,
    letters: BTreeMap<PartitionIndex, Letters>,
}

impl Topics {
    pub(crate) fn of(context: &Context) -> Self {
        let decoding = redrive_decoding(context.access.borrow().details.delivery.decode);
        Self {
            client: context.node_client.clone(),
            decider: context.decider.clone(),
            decoding,
            source: context.topic.clone(),
            dead_letters: context.dead_letters.clone(),
        }
    }
}

impl Redriven {
    pub(crate) fn of(ledger: &Ledger) -> Self {
        Self {
            topic: ledger.topics.get(&Origin::DeadLetters).copied(),
            letters: ledger.letters.clone(),
        }
    }
}

/// Where a rewind leads.
pub(crate) enum Target {
    Time(Timestamp),
    Offsets(BTreeMap<PartitionIndex, Offset>),
}

pub(crate) async fn rewind(
    topics: &Topics,
    number: u64,
    target: Target,
    skips: bool,
) -> Result<Rewind, ClientError> {
    let Topics { client, source, .. } = topics;
    let starts = offsets(client, source, OffsetSpec::Earliest).await?;
    let asked = match target {
        Target::Offsets(asked) => asked,
        Target::Time(at) => offsets(client, source, OffsetSpec::Timestamp(at)).await?,
    };
    // Messages before the log start offset cannot be delivered.
    let before = asked.into_iter().filter_map(|(partition, offset)| {
        let start = *starts.get(&partition)?;
        Some((partition, start..offset.max(start)))
    });
    Ok(Rewind {
        number,
        before: before.collect(),
        skips,
    })
}

/// Selects the dead letters that a redrive delivers: those that no redrive has delivered yet.
pub(crate) async fn redrive(
    topics: &Topics,
    number: u64,
    options: RedriveOptions,
    redriven: Redriven,
) -> Result<Redrive, ClientError> {
    let mut redrive = Redrive {
        number,
        rate: options.rate,
        is_forced: options.is_forced,
        ..Redrive::default()
    };
    let (client, letters) = (&topics.client, &topics.dead_letters);
    let topic = match client.admin().describe_topic(letters).await {
        Ok(topic) => topic.id,
        // Without a dead-letter topic there are no dead letters.
        Err(error) if error.code() == ErrorCode::UnknownTopic => return Ok(redrive),
        Err(error) => return Err(error),
    };
    let is_same = redriven.topic.is_none_or(|known| known == topic);
    let filter = match options.filter.as_deref().map(Filter::parse).transpose() {
        Ok(filter) => filter.map(Arc::new),
        Err(error) => {
            // The node that took the request has another release. Without the filter, it would deliver too much.
            tracing::error!(%error, "this node does not accept the filter of a redrive: it ends without messages");
            return Ok(redrive);
        }
    };
    let starts = offsets(client, letters, OffsetSpec::Earliest).await?;
    let ends = offsets(client, letters, OffsetSpec::Latest).await?;
    let mut room = options.messages_max.unwrap_or(u64::MAX);
    let mut selected = Selections::new();
    for (partition, end) in ends {
        let known = redriven.letters.get(&partition).filter(|_| is_same);
        let known = known.cloned().unwrap_or_default();
        let start = starts.get(&partition).copied().unwrap_or(end);
        let open = known.open(start, end, options.is_forced);
        let selection = match &filter {
            None => select_first(&open, room, end),
            Some(filter) => {
                let ranges_max = RANGES_MAX.saturating_sub(known.left.range_count());
                select_by_filter(topics, partition, &open, end, filter, room, ranges_max).await?
            }
        };
        room -= selection.offsets.count();
        selected.insert(partition, selection);
    }
    redrive.topic = Some(topic);
    redrive.selected = selected;
    Ok(redrive)
}

fn select_first(open: &Ranges, room: u64, end: Offset) -> Selection {
    let offsets = open.first(room);
    let is_whole = offsets == *open;
    Selection {
        seen: if is_whole {
            end
        } else {
            offsets.end().unwrap_or(Offset::new(0))
        },
        offsets,
    }
}

/// Reads the dead letters, and selects those for which the filter is true, as they are in the dead-letter topic.
async fn select_by_filter(
    topics: &Topics,
    partition: PartitionIndex,
    open: &Ranges,
    end: Offset,
    filter: &Arc<Filter>,
    room: u64,
    ranges_max: usize,
) -> Result<Selection, ClientError> {
    let mut selection = Selection {
        seen: Offset::new(0),
        offsets: Ranges::default(),
    };
    if room == 0 {
        return Ok(selection);
    }
    let mut count = 0;
    while let Some(next) = open.next_from(selection.seen).filter(|next| *next < end) {
        let topic = topics.dead_letters.clone();
        let fetched = fetch_again(&topics.client, topic, partition, next).await?;
        let records = fetched.records.into_iter();
        let records = records.filter(|record| open.contains(record.offset) && record.offset < end);
        for offset in accepted(topics, records.map(Arc::new).collect(), filter).await? {
            if count == room || selection.offsets.range_count() >= ranges_max {
                return Ok(selection);
            }
            selection.offsets.insert(offset..offset.advance(1));
            selection.seen = offset.advance(1);
            count += 1;
        }
        if fetched.next <= next {
            sleep(POLL_INTERVAL).await;
        }
        selection.seen = selection.seen.max(fetched.next).min(end);
    }
    selection.seen = end;
    Ok(selection)
}

/// The offsets of the records for which the filter is true.
async fn accepted(
    topics: &Topics,
    records: Vec<Arc<ConsumerRecord>>,
    filter: &Arc<Filter>,
) -> Result<Vec<Offset>, ClientError> {
    let rules = Rules {
        filter: Some(Arc::clone(filter)),
        decoding: topics.decoding,
        ..Rules::default()
    };
    let failure = |cause: String| ClientError::from(ApiError::new(ErrorCode::Internal, cause));
    let mut offsets = Vec::new();
    let mut undecided_count = 0;
    let mut rest = &records[..];
    while !rest.is_empty() {
        let decisions = topics.decider.decide_first(&rules, rest).await;
        let decisions = decisions.map_err(|error| failure(error.to_string()))?;
        for (record, decision) in rest.iter().zip(&decisions) {
            let topic = &record.topic;
            let partition = record.partition;
            let offset = record.offset;
            match decision {
                Decision::Selected { .. } => offsets.push(offset),
                Decision::Unselected => {}
                Decision::Undecided(_) => undecided_count += 1,
                Decision::OverBudget(error) => {
                    tracing::warn!(%topic, %partition, %offset, %error, "the filter of a redrive is too expensive: the dead letter stays for a later redrive");
                }
                Decision::Undecodable(_) => {
                    tracing::warn!(%topic, %partition, %offset, "a dead letter cannot be decoded for the filter of a redrive: it stays for a later redrive");
                }
                Decision::Held(error) => return Err(failure(error.to_string())),
            }
        }
        rest = &rest[decisions.len()..];
    }
    if undecided_count > 0 {
        tracing::warn!(topic = %topics.dead_letters, count = undecided_count, "the filter of a redrive fails for dead letters: they stay for a later redrive");
    }
    Ok(offsets)
}
