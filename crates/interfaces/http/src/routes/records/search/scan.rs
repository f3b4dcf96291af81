//! Searches one partition, forwards or backwards, in windows of offsets.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use flotilla_client::{
    Client, ConsumerRecord, ErrorCode, FetchOptions, Offset, OffsetSpec, PartitionIndex, TopicName,
};
use serde::Deserialize;
use utoipa::ToSchema;

use super::conditions::FoundRecordBody;
use super::selector::{Hit, Selector};
use super::undecided::{Undecided, UndecidedBody};
use crate::problem::Problem;
use crate::routes::records::all_partitions::record_bytes;

/// The first window is small, because the size of the records is not known yet.
const WINDOW_FIRST: u64 = 8;
const WINDOW_MAX: u64 = 16_384;
const WINDOW_GROWTH: u64 = 8;
/// The size that a window should not exceed.
const WINDOW_BYTES: usize = 4 << 20;
/// The time that the conditions should not exceed for a window.
const WINDOW_TIME: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Order {
    #[default]
    Newest,
    Oldest,
}

/// What all scans of a search have in common.
pub(super) struct Source {
    pub(super) client: Client,
    pub(super) topic: TopicName,
    pub(super) selector: Selector,
    /// Maximum number of records in the response.
    pub(super) limit: usize,
}

pub(super) struct Scan {
    pub(super) partition: PartitionIndex,
    order: Order,
    unread: Range<u64>,
    window: u64,
    /// Records that are selected and not returned yet, in the order of the search.
    hits: VecDeque<Hit>,
    /// The timestamp of the last record that was searched.
    reached_ms: Option<i64>,
    undecided: Undecided,
}

impl Scan {
    pub(super) fn new(partition: PartitionIndex, offsets: Range<u64>, order: Order) -> Self {
        Self {
            partition,
            order,
            unread: offsets,
            window: WINDOW_FIRST,
            hits: VecDeque::new(),
            reached_ms: None,
            undecided: Undecided::default(),
        }
    }

    /// The offsets that are not read, or whose records are not returned yet.
    fn left(&self) -> Range<u64> {
        match (self.hits.front(), self.order) {
            (None, _) => self.unread.clone(),
            (Some(hit), Order::Newest) => self.unread.start..hit.offset + 1,
            (Some(hit), Order::Oldest) => hit.offset..self.unread.end,
        }
    }

    pub(super) fn remaining(&self) -> u64 {
        self.left().end - self.left().start
    }

    /// Where the next request continues.
    pub(super) fn position(&self) -> Offset {
        Offset::new(match self.order {
            Order::Newest => self.left().end,
            Order::Oldest => self.left().start,
        })
    }

    /// The scan with the lowest rank has the next record, or must read on to find out.
    pub(super) fn rank(&self) -> Option<i128> {
        let time = self.hits.front().map(|hit| hit.timestamp_ms);
        let time = i128::from(time.or(self.reached_ms)?);
        Some(if self.order == Order::Newest {
            -time
        } else {
            time
        })
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.hits.iter().map(|hit| hit.bytes).sum()
    }

    pub(super) fn report_undecided(&self, body: &mut UndecidedBody) {
        body.add(self.partition, &self.undecided, &self.left());
    }

    pub(super) fn take_hit(&mut self) -> Option<FoundRecordBody> {
        self.hits.pop_front().map(|hit| hit.body)
    }

    /// Searches the next window, and keeps at most `hits_max` of its records.
    pub(super) async fn advance(
        &mut self,
        source: &Source,
        hits_max: usize,
    ) -> Result<(), Problem> {
        let length = self.window.min(self.unread.end - self.unread.start);
        let window = match self.order {
            Order::Newest => self.unread.end - length..self.unread.end,
            Order::Oldest => self.unread.start..self.unread.start + length,
        };
        let (mut hits, mut bytes, mut times) = (VecDeque::new(), 0, Vec::new());
        let (mut start, mut spent) = (window.start, Duration::ZERO);
        let mut undecided = Vec::new();
        while start < window.end {
            let (mut records, next) = self.read(source, start..window.end).await?;
            bytes += records.iter().map(record_bytes).sum::<usize>();
            times.extend(
                [records.first(), records.last()]
                    .into_iter()
                    .flatten()
                    .map(|one| one.timestamp.as_millis()),
            );
            if self.order == Order::Newest {
                records.reverse();
            }
            let mut selection = source.selector.select(records, hits_max).await?;
            selection.hits.sort_by_key(|hit| hit.offset);
            hits.extend(selection.hits);
            undecided.extend(selection.undecided);
            spent += selection.spent;
            // The log can only be read forwards, so the newest records of the window come last.
            if self.order == Order::Newest {
                hits.drain(..hits.len().saturating_sub(hits_max));
            }
            start = if self.order == Order::Oldest && hits.len() >= hits_max {
                window.end
            } else {
                next
            };
        }
        hits.truncate(hits_max);
        if self.order == Order::Newest {
            hits.make_contiguous().reverse();
            times.reverse();
        }
        let last = hits.back().filter(|_| hits.len() == hits_max);
        match self.order {
            Order::Newest => self.unread.end = last.map_or(window.start, |hit| hit.offset),
            Order::Oldest => self.unread.start = last.map_or(window.end, |hit| hit.offset + 1),
        }
        self.note_undecided(undecided);
        let reached_ms = last
            .map(|hit| hit.timestamp_ms)
            .or_else(|| times.last().copied());
        self.reached_ms = reached_ms.or(self.reached_ms);
        let fitting = length * WINDOW_BYTES as u64 / bytes.max(1) as u64;
        let in_time = u128::from(length) * WINDOW_TIME.as_micros() / spent.as_micros().max(1);
        let fitting = fitting.min(u64::try_from(in_time).unwrap_or(u64::MAX));
        self.window = fitting.clamp(1, WINDOW_MAX.min(self.window * WINDOW_GROWTH));
        self.hits = hits;
        Ok(())
    }

    /// A window can end early. Its other records are searched again.
    fn note_undecided(&mut self, mut undecided: Vec<(u64, String)>) {
        undecided.retain(|(offset, _)| !self.unread.contains(offset));
        undecided.sort_unstable_by_key(|(offset, _)| *offset);
        if self.order == Order::Newest {
            undecided.reverse();
        }
        for (offset, reason) in undecided {
            self.undecided.add(offset, reason);
        }
    }

    /// Reads the first records of a range. Also returns the offset after them.
    async fn read(
        &self,
        source: &Source,
        offsets: Range<u64>,
    ) -> Result<(Vec<ConsumerRecord>, u64), Problem> {
        let fetch = |start| {
            source.client.fetch(FetchOptions {
                records_max: (offsets.end - offsets.start) as usize,
                bytes_max: WINDOW_BYTES,
                ..FetchOptions::new(source.topic.clone(), self.partition, start)
            })
        };
        let mut fetched = match fetch(OffsetSpec::Offset(Offset::new(offsets.start))).await {
            // Retention has deleted the oldest records in the meantime.
            Err(error) if error.code() == ErrorCode::OffsetOutOfRange => {
                fetch(OffsetSpec::Earliest).await?
            }
            fetched => fetched?,
        };
        fetched
            .records
            .retain(|record| offsets.contains(&record.offset.get()));
        let next = Some(fetched.next.get()).filter(|next| *next > offsets.start);
        Ok((fetched.records, next.unwrap_or(offsets.end)))
    }
}
