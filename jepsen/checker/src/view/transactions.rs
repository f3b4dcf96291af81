//! All known data about transactions, and about the reads of their partitions and groups.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::history::{
    Action, CommittedRecords, GroupOffsetRead, Nanos, NodeNumber, Offset, Operation, Outcome,
    RecordValue, TopicPartition, Transaction, TransactionRecord,
};

#[derive(Default)]
pub(crate) struct TransactionsView<'a> {
    pub(crate) all: Vec<TransactionView<'a>>,
    pub(crate) partitions: BTreeMap<&'a TopicPartition, CommittedLog<'a>>,
    pub(crate) offset_reads: Vec<OffsetSighting<'a>>,
    /// Here and below, transactions are indexes in `all`.
    records: HashMap<RecordValue, (usize, &'a TransactionRecord)>,
    offsets: HashMap<(&'a str, Offset), usize>,
}

pub(crate) struct TransactionView<'a> {
    pub(crate) operation: usize,
    pub(crate) request: &'a Transaction,
    pub(crate) outcome: &'a Outcome<()>,
    /// An operation that has read one of its records, or its offset.
    pub(crate) seen_by: Option<usize>,
}

/// The successful reads of a partition.
#[derive(Default)]
pub(crate) struct CommittedLog<'a> {
    pub(crate) reads: Vec<RangeSighting<'a>>,
    /// The final ones of `reads`, with their values.
    pub(crate) finals: Vec<(NodeNumber, RangeSighting<'a>, HashSet<RecordValue>)>,
    /// For each key, the greatest offset at which it was read.
    newest: HashMap<u32, Offset>,
}

#[derive(Clone, Copy)]
pub(crate) struct RangeSighting<'a> {
    pub(crate) operation: usize,
    pub(crate) completed_at: Nanos,
    pub(crate) found: &'a CommittedRecords,
}

pub(crate) struct OffsetSighting<'a> {
    pub(crate) operation: usize,
    pub(crate) request: &'a GroupOffsetRead,
    pub(crate) invoked_at: Nanos,
    pub(crate) completed_at: Nanos,
    pub(crate) offset: Option<Offset>,
}

impl TransactionView<'_> {
    pub(crate) fn may_be_committed_at(&self, at: Nanos) -> bool {
        !self.outcome.is_failed() && self.request.commit_sent_at.is_some_and(|sent| sent <= at)
    }
}

impl CommittedLog<'_> {
    /// Whether compaction may have removed a record with this key at this offset.
    pub(crate) fn is_replaced(&self, key: Option<u32>, offset: Option<Offset>) -> bool {
        let newest = key.and_then(|key| self.newest.get(&key));
        newest.is_some_and(|newest| Some(*newest) > offset)
    }
}

impl<'a> TransactionsView<'a> {
    pub(super) fn new(operations: &'a [Operation]) -> Self {
        let mut view = Self::default();
        for (index, operation) in operations.iter().enumerate() {
            if let Action::Transaction(call) = &operation.action {
                view.add(index, &call.request, &call.outcome);
            }
        }
        for (index, operation) in operations.iter().enumerate() {
            if let Action::CommittedRead(call) = &operation.action
                && let Some((completed_at, found)) = call.outcome.ok()
            {
                let read = RangeSighting {
                    operation: index,
                    completed_at,
                    found,
                };
                view.add_read(&call.request.partition, call.request.final_of, read);
            }
            if let Action::GroupOffsetRead(call) = &operation.action
                && let Some((completed_at, offset)) = call.outcome.ok()
            {
                view.add_offset_read(OffsetSighting {
                    operation: index,
                    request: &call.request,
                    invoked_at: operation.invoked_at,
                    completed_at,
                    offset: *offset,
                });
            }
        }
        view
    }

    /// The transaction that has sent this value, and its record.
    pub(crate) fn sender_of(
        &self,
        value: Option<RecordValue>,
    ) -> Option<(&TransactionView<'a>, &'a TransactionRecord)> {
        let (at, record) = *self.records.get(&value?)?;
        Some((&self.all[at], record))
    }

    pub(crate) fn committer_of(
        &self,
        group: &'a str,
        offset: Offset,
    ) -> Option<&TransactionView<'a>> {
        Some(&self.all[*self.offsets.get(&(group, offset))?])
    }

    /// A record of the transaction that a final read lacks, although nothing may have removed it, and that read.
    pub(crate) fn missing_of(
        &self,
        transaction: &TransactionView<'a>,
    ) -> Option<(&'a TransactionRecord, usize)> {
        let request = transaction.request;
        request.records.iter().find_map(|record| {
            let log = self.partitions.get(&record.partition)?;
            if log.is_replaced(record.key, record.offset) {
                return None;
            }
            let offset = record.offset.unwrap_or(Offset::new(0));
            let (_, read, _) = log.finals.iter().find(|(_, read, values)| {
                offset >= read.found.start && !values.contains(&record.value)
            })?;
            Some((record, read.operation))
        })
    }

    fn add(&mut self, operation: usize, request: &'a Transaction, outcome: &'a Outcome<()>) {
        let at = self.all.len();
        for record in &request.records {
            self.records.insert(record.value, (at, record));
            self.partitions.entry(&record.partition).or_default();
        }
        if let Some(sent) = &request.offset {
            self.offsets.insert((sent.group.as_str(), sent.offset), at);
        }
        self.all.push(TransactionView {
            operation,
            request,
            outcome,
            seen_by: None,
        });
    }

    fn add_read(
        &mut self,
        partition: &'a TopicPartition,
        final_of: Option<NodeNumber>,
        read: RangeSighting<'a>,
    ) {
        let log = self.partitions.entry(partition).or_default();
        log.reads.push(read);
        if let Some(node) = final_of {
            let values = read.found.records.iter().filter_map(|seen| seen.value);
            log.finals.push((node, read, values.collect()));
        }
        for seen in &read.found.records {
            let Some((at, record)) = seen.value.and_then(|value| self.records.get(&value)) else {
                continue;
            };
            self.all[*at].seen_by.get_or_insert(read.operation);
            if let Some(key) = record.key {
                let newest = log.newest.entry(key).or_insert(seen.offset);
                *newest = seen.offset.max(*newest);
            }
        }
    }

    fn add_offset_read(&mut self, read: OffsetSighting<'a>) {
        let request = read.request;
        if let Some(offset) = read.offset
            && let Some(at) = self.offsets.get(&(request.group.as_str(), offset))
        {
            self.all[*at].seen_by.get_or_insert(read.operation);
        }
        self.offset_reads.push(read);
    }
}
