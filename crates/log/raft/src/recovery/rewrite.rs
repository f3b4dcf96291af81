//! Changes the Raft groups of one survivor as the plan says. Each change can be repeated.

use std::io;

use flotilla_storage::{Completion, GroupLog, Row, Storage};
use flotilla_types::{NodeId, RaftGroupId};
use futures::future::try_join_all;

use super::plan::{Continuation, Plan, log_id};
use crate::codec::{encode_log_id, encode_vote, to_log_id, to_stored};
use crate::log_store::{completion, wait};
use crate::rows::{APPLIED, Image, REPLACEMENT, address_key, exclusion_key, parked_key};
use crate::type_config::{Command, Entry, Payload, Vote};

struct Rewriter<'a> {
    storage: &'a Storage,
    node: NodeId,
    term: u64,
}

/// Returns the changes of the rows that the metadata group keeps about other groups and nodes. The caller stores them.
pub(super) async fn execute(storage: &Storage, node: NodeId, plan: &Plan) -> io::Result<Vec<Row>> {
    let rewriter = Rewriter {
        storage,
        node,
        term: plan.term,
    };
    let stored = storage.groups();
    let concerns = |id: &RaftGroupId| {
        let placed = plan.metadata.placement(*id);
        let is_placed = placed.is_some_and(|placed| placed.is_hosted_by(node));
        !storage.is_removed(*id) && (is_placed || stored.contains(id))
    };
    // Concurrent changes share their syncs.
    let partitions = plan.partitions.iter().filter(|(id, _)| concerns(id));
    let partitions = partitions.map(|(id, how)| rewriter.continue_partition(*id, how));
    let mut rows = try_join_all(partitions).await?;
    let images = plan.images.iter().filter(|(id, _)| concerns(id));
    let images = images.map(|(id, image)| rewriter.install(*id, image));
    rows.extend(try_join_all(images).await?);
    let mut rows: Vec<_> = rows.into_iter().flatten().collect();
    let lost = plan.metadata.lost_nodes().map(address_key);
    rows.extend(lost.map(|key| Row::Delete { key }));
    // Votes of an earlier data directory of this node do not count in the new cluster.
    rows.push(Row::Delete {
        key: REPLACEMENT.to_vec(),
    });
    Ok(rows)
}

impl Rewriter<'_> {
    async fn continue_partition(
        &self,
        id: RaftGroupId,
        how: &Continuation,
    ) -> io::Result<[Row; 2]> {
        if !how.kept.contains(&self.node) {
            durably(|done| self.storage.reset_group(id, done)).await?;
        }
        let log = self.vote(id).await?;
        if how.source != self.node {
            return Ok(self.exclusion(id));
        }
        if log.bounds().last < Some(to_log_id(&how.entry)) {
            let membership = Entry {
                log_id: how.entry,
                payload: Payload::Membership(how.membership.clone()),
            };
            let archived = how.archived.as_ref().map(|records| Entry {
                log_id: log_id(self.term, how.entry.index + 1),
                payload: Payload::Normal(Command(records.command())),
            });
            let entries = [membership].into_iter().chain(archived);
            let entries = entries.map(|entry| to_stored(&entry)).collect();
            durably(|done| log.append(entries, done)).await?;
        }
        Ok(admission(id))
    }

    async fn install(&self, id: RaftGroupId, image: &Image) -> io::Result<[Row; 2]> {
        // The rows of the metadata group include those of the recovery itself.
        if id != RaftGroupId::METADATA {
            durably(|done| self.storage.reset_group(id, done)).await?;
        }
        let log = self.vote(id).await?;
        let is_member = image.membership.get_node(&self.node.get()).is_some();
        let Some(applied) = image.applied.filter(|_| is_member) else {
            return Ok(self.exclusion(id));
        };
        let row = Row::Put {
            key: APPLIED.to_vec(),
            value: image.encode(),
        };
        durably(|done| log.write_rows(None, vec![row], Some(done))).await?;
        durably(|done| log.purge_to(to_log_id(&applied), done)).await?;
        Ok(admission(id))
    }

    /// Stores a vote above the term of the new entries, in which no node leads.
    async fn vote(&self, id: RaftGroupId) -> io::Result<GroupLog> {
        // A log with lost files is here only if the inventory has accepted it.
        self.storage.accept_lost_segments(id);
        let log = self.storage.group(id).map_err(io::Error::other)?;
        let vote = encode_vote(&Vote::new(self.term + 1, self.node.get()));
        durably(|done| log.save_vote(vote, done)).await?;
        Ok(log)
    }

    /// A replica without the new membership must not stand for election with an old one, and must vote only for a candidate
    /// that has the new one. See [`Exclusion`](crate::group::Exclusion).
    fn exclusion(&self, id: RaftGroupId) -> [Row; 2] {
        let (key, value) = (exclusion_key(id), encode_log_id(&log_id(self.term, 0)));
        let stage = parked_key(id);
        [Row::Put { key, value }, Row::Delete { key: stage }]
    }
}

/// The replica has the new membership, whatever it was before.
fn admission(id: RaftGroupId) -> [Row; 2] {
    [exclusion_key(id), parked_key(id)].map(|key| Row::Delete { key })
}

async fn durably(change: impl FnOnce(Completion)) -> io::Result<()> {
    let (done, durable) = completion();
    change(done);
    wait(durable).await
}
