//! Converts fetch responses to plain records, for clients that cannot decode record batches.
//!
//! The input is responses with batches, from this node or another one. The batches are decompressed one at a
//! time, because their content can be many times larger.

use std::collections::VecDeque;
use std::pin::Pin;

use bytes::Bytes;
use flotilla_batch::limits::BATCH_DECOMPRESSED_BYTES_MAX;
use flotilla_batch::{Compression, Record, RecordBatch};
use flotilla_compute::Share;
use flotilla_net::ConnectionHandle;
use flotilla_net::memory::{Lease, budget};
use flotilla_protocol::{ApiError, v1};
use flotilla_types::Offset;
use futures::{Stream, StreamExt};
use tonic::Status;

use super::fetch_request::FetchOptions;
use super::payload;

/// Maximum overhead of a record in a response in addition to its key, value and headers, in bytes.
const RECORD_OVERHEAD_BYTES: usize = 48;
/// The same overhead for a header.
const HEADER_OVERHEAD_BYTES: usize = 16;

pub(super) struct PlainResponses<S> {
    responses: Pin<Box<S>>,
    share: Share,
    bytes_max: usize,
    end_offset: Option<Offset>,
    records_left: u64,
    /// The response that is being converted, without its batches.
    current: Option<v1::FetchResponse>,
    /// Records of the current batch.
    records: VecDeque<Record>,
    /// Their memory.
    lease: Option<Lease>,
    connection: Option<ConnectionHandle>,
}

impl<S> PlainResponses<S>
where
    S: Stream<Item = Result<v1::FetchResponse, Status>> + Send,
{
    pub(super) fn new(responses: S, options: &FetchOptions, share: Share) -> Self {
        Self {
            responses: Box::pin(responses),
            share,
            bytes_max: options.bytes_max,
            end_offset: options.end_offset,
            records_left: options.records_max.unwrap_or(u64::MAX),
            current: None,
            records: VecDeque::new(),
            lease: None,
            connection: ConnectionHandle::current(),
        }
    }

    pub(super) fn into_stream(
        self,
    ) -> impl Stream<Item = Result<v1::FetchResponse, Status>> + Send {
        futures::stream::unfold(Some(self), |responses| async move {
            let mut responses = responses?;
            match responses.next().await {
                Ok(response) => response.map(|response| (Ok(response), Some(responses))),
                Err(status) => Some((Err(status), None)),
            }
        })
    }

    async fn next(&mut self) -> Result<Option<v1::FetchResponse>, Status> {
        self.release_if_sent();
        let mut current = match self.current.take() {
            Some(current) => current,
            None => match self.responses.next().await {
                Some(response) => response?,
                None => return Ok(None),
            },
        };
        let mut response = v1::FetchResponse {
            batches: flotilla_protocol::Pieces::new(),
            next_offset: current.start_offset,
            ..current.clone()
        };
        let mut bytes = 0;
        loop {
            while let Some(record) = self.records.pop_front() {
                if record.offset.get() < response.next_offset {
                    continue;
                }
                if self.is_behind_end(record.offset) {
                    // Between the last record and the end, records may have been removed.
                    let end = self.end_offset.filter(|_| self.records_left > 0);
                    let end = end.map_or(0, |end| end.min(record.offset).get());
                    response.next_offset = response.next_offset.max(end);
                    // The converted stream also ends here.
                    self.records.clear();
                    return Ok(Some(response));
                }
                let record_bytes = response_bytes(&record);
                if !response.records.is_empty() && bytes + record_bytes > self.bytes_max {
                    self.records.push_front(record);
                    current.start_offset = response.next_offset;
                    self.current = Some(current);
                    return Ok(Some(response));
                }
                bytes += record_bytes;
                self.records_left -= 1;
                response.next_offset = record.offset.advance(1).get();
                response.records.push(to_message(record));
            }
            if current.batches.is_empty() {
                response.next_offset = current.next_offset;
                return Ok(Some(response));
            }
            // The records of the response keep their whole batch in memory.
            if !response.records.is_empty() && budget().unpacked.is_short() {
                current.start_offset = response.next_offset;
                self.current = Some(current);
                return Ok(Some(response));
            }
            self.unpack(take_batch(&mut current)?).await?;
        }
    }

    async fn unpack(&mut self, batch: RecordBatch) -> Result<(), ApiError> {
        self.release_if_sent();
        let (pool, connection) = (&budget().unpacked, self.connection.as_ref());
        let is_compressed = batch.compression() != Compression::None;
        let mut lease = if is_compressed {
            let bytes_max = BATCH_DECOMPRESSED_BYTES_MAX.min(pool.capacity() / 2);
            pool.reserve(bytes_max, connection).await
        } else {
            pool.charge(0, connection)
        };
        self.records = payload::unpack(batch, &self.share).await?.into();
        // The records of an uncompressed batch share its memory.
        let own = self
            .records
            .iter()
            .filter(|_| is_compressed)
            .map(response_bytes);
        lease.settle(own.sum::<usize>() + self.records.len() * size_of::<Record>());
        self.lease = Some(lease);
        Ok(())
    }

    fn release_if_sent(&mut self) {
        if self.records.is_empty() {
            (self.records, self.lease) = (VecDeque::new(), None);
        }
    }

    fn is_behind_end(&self, offset: Offset) -> bool {
        self.records_left == 0 || self.end_offset.is_some_and(|end| offset >= end)
    }
}

/// Removes the first batch of a response.
pub(super) fn take_batch(response: &mut v1::FetchResponse) -> Result<RecordBatch, ApiError> {
    let batches = &mut response.batches;
    let batch_bytes = match batches.peek() {
        Some(head) => RecordBatch::declared_bytes(&head)?.min(batches.len()),
        // Too short for a batch; the parser returns the error.
        None => batches.len(),
    };
    Ok(RecordBatch::parse(bytes::Buf::copy_to_bytes(
        batches,
        batch_bytes,
    ))?)
}

fn response_bytes(record: &Record) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter();
    let headers: usize = headers
        .map(|header| HEADER_OVERHEAD_BYTES + header.key.len() + length(&header.value))
        .sum();
    RECORD_OVERHEAD_BYTES + length(&record.key) + length(&record.value) + headers
}

fn to_message(record: Record) -> v1::FetchedRecord {
    v1::FetchedRecord {
        offset: record.offset.get(),
        timestamp_ms: record.timestamp.as_millis(),
        key: record.key,
        value: record.value,
        headers: record.headers.into_iter().map(v1::Header::from).collect(),
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use flotilla_batch::{BatchBuilder, Compression};
    use flotilla_protocol::OffsetSpec;
    use flotilla_types::{LeaderEpoch, Timestamp};

    use super::*;

    const BATCH_RECORDS: u64 = 10;

    /// Responses of two batches each, with ten records of 1,000 bytes in a batch.
    fn stored(response_count: u64) -> Vec<Result<v1::FetchResponse, Status>> {
        let batch = |base_offset: u64| {
            let mut builder = BatchBuilder::new(Compression::Gzip);
            for offset in base_offset..base_offset + BATCH_RECORDS {
                let (timestamp, key) = (Timestamp::from_millis(7), offset.to_string());
                let pushed = builder.push(timestamp, Some(key.as_bytes()), Some(&[0; 1_000]), &[]);
                pushed.unwrap();
            }
            let mut bytes = BytesMut::new();
            let batch = builder.build(None).unwrap();
            batch.stamp_into(Offset::new(base_offset), LeaderEpoch::new(1), &mut bytes);
            bytes.freeze()
        };
        let response = |number: u64| {
            let start = number * 2 * BATCH_RECORDS;
            Ok(v1::FetchResponse {
                start_offset: start,
                next_offset: start + 2 * BATCH_RECORDS,
                high_watermark: 1_000,
                batches: [batch(start), batch(start + BATCH_RECORDS)]
                    .into_iter()
                    .collect(),
                ..v1::FetchResponse::default()
            })
        };
        (0..response_count).map(response).collect()
    }

    fn options() -> FetchOptions {
        let request = v1::FetchRequest {
            topic: "orders".to_owned(),
            start: Some(OffsetSpec::Earliest.into()),
            plain_records: true,
            max_bytes: 4_500,
            ..v1::FetchRequest::default()
        };
        FetchOptions::read(&request).unwrap()
    }

    async fn read(
        stored: Vec<Result<v1::FetchResponse, Status>>,
        options: &FetchOptions,
    ) -> Vec<v1::FetchResponse> {
        let responses = PlainResponses::new(
            futures::stream::iter(stored),
            options,
            Share::for_purpose("test"),
        );
        let responses: Vec<_> = responses.into_stream().collect().await;
        let responses = responses
            .into_iter()
            .collect::<Result<Vec<_>, _>>()
            .unwrap();
        for response in &responses {
            let offsets = response.records.iter().map(|record| record.offset);
            assert!(offsets.eq(response.start_offset..response.next_offset));
            assert!(response.batches.is_empty());
            assert_eq!(response.high_watermark, 1_000);
        }
        responses
    }

    #[tokio::test]
    async fn responses_respect_max_bytes_and_have_each_record_once() {
        let responses = read(stored(2), &options()).await;
        let offsets = responses.iter().map(|response| response.start_offset);
        assert_eq!(
            offsets.collect::<Vec<_>>(),
            [0, 4, 8, 12, 16, 20, 24, 28, 32, 36]
        );
        let record = &responses[1].records[0];
        assert_eq!(record.key.as_deref(), Some(&b"4"[..]));
        assert_eq!(record.value.as_deref(), Some(&[0; 1_000][..]));
        assert_eq!(record.timestamp_ms, 7);
        let one_at_a_time = FetchOptions {
            bytes_max: 1,
            ..options()
        };
        assert_eq!(read(stored(1), &one_at_a_time).await.len(), 20);
    }

    #[tokio::test]
    async fn records_outside_requested_range_are_omitted() {
        let mut stored = stored(1);
        stored[0].as_mut().unwrap().start_offset = 3;
        let wanted = FetchOptions {
            end_offset: Some(Offset::new(15)),
            ..options()
        };
        let all = |responses: Vec<v1::FetchResponse>| {
            let records = responses.into_iter().flat_map(|response| response.records);
            records.map(|record| record.offset).collect::<Vec<_>>()
        };
        let read_all = all(read(stored.clone(), &wanted).await);
        assert_eq!(read_all, (3..15).collect::<Vec<_>>());
        let wanted = FetchOptions {
            records_max: Some(5),
            ..wanted
        };
        assert_eq!(all(read(stored, &wanted).await), [3, 4, 5, 6, 7]);
    }

    #[tokio::test]
    async fn empty_response_has_watermarks() {
        let empty = v1::FetchResponse {
            start_offset: 5,
            next_offset: 5,
            high_watermark: 1_000,
            ..v1::FetchResponse::default()
        };
        let responses = read(vec![Ok(empty.clone())], &options()).await;
        assert_eq!(responses, [empty]);
    }
}
