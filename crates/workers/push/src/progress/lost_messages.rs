//! Moves a ledger back that is ahead of the messages that have survived a lost majority.
//!
//! Their offsets are assigned again, so the ledger would count new messages as done.

use flotilla_client::admin::SubscriptionDescription;
use flotilla_client::{Client, ClientError, ErrorCode, dead_letter_topic};
use flotilla_types::{Offset, PartitionIndex};

use super::ledger::{Event, Ledger, Origin, Source};

const LAST: Offset = Offset::new(u64::MAX);

/// `known` is the latest recovery before the ledger was saved.
pub(super) async fn forget(
    client: &Client,
    subscription: &SubscriptionDescription,
    known: u32,
    ledger: &mut Ledger,
) -> Result<(), ClientError> {
    let (admin, name) = (client.admin(), &subscription.name);
    // A receipt from before must not settle another message with the same offset.
    ledger.leases.clear();
    for (origin, topic) in [
        (Origin::Topic, subscription.topic.clone()),
        (Origin::DeadLetters, dead_letter_topic(name)),
    ] {
        let id = match admin.describe_topic(&topic).await {
            Err(error) if error.code() == ErrorCode::UnknownTopic => continue,
            described => described?.id,
        };
        if origin == Origin::Topic && !ledger.topics.contains_key(&origin) {
            for (&partition, &end) in &subscription.start_offsets {
                let (source, start) = (Source { origin, partition }, Offset::ZERO);
                ledger.apply(&Event::Skip { source, start, end });
            }
        }
        // The ledger may follow a later topic with this name, whose creation was lost.
        let followed = ledger.topics.get(&origin);
        if origin == Origin::DeadLetters && followed.is_some_and(|followed| *followed != id) {
            ledger.apply(&Event::EndRedrive);
        }
        ledger.apply(&Event::Follow(origin, id));
        let recoveries = admin.topic_recoveries(&topic).await?;
        let end_of = |partition| recoveries.end_since(partition, known).unwrap_or(LAST);
        for (partition, from, to) in move_back(ledger, origin, end_of) {
            tracing::warn!(subscription = %name, %topic, %partition, %from, %to, "a subscription was ahead of the surviving records, and was moved back");
        }
    }
    Ok(())
}

/// Returns the partitions whose next offset has changed, with the old and the new one.
fn move_back(
    ledger: &mut Ledger,
    origin: Origin,
    end_of: impl Fn(PartitionIndex) -> Offset,
) -> Vec<(PartitionIndex, Offset, Offset)> {
    let mut moved = Vec::new();
    for (source, progress) in &mut ledger.sources {
        let end = end_of(source.partition);
        if source.origin == origin && progress.next > end {
            moved.push((source.partition, progress.next, end));
            progress.next = end;
            progress.open.split_off(&end);
        }
    }
    if origin == Origin::Topic {
        for (partition, offset) in ledger.marks.values_mut().flatten() {
            *offset = end_of(*partition).min(*offset);
        }
        return moved;
    }
    for (partition, letters) in &mut ledger.letters {
        let end = end_of(*partition);
        letters.seen = letters.seen.min(end);
        letters.left.remove(end..LAST);
        letters.held.remove(end..LAST);
    }
    for (partition, selection) in ledger.redrive.iter_mut().flat_map(|one| &mut one.selected) {
        let end = end_of(*partition);
        selection.seen = selection.seen.min(end);
        selection.offsets.remove(end..LAST);
    }
    moved
}
