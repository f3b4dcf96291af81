//! Which records a search selects, and how it returns them.

use bytes::Bytes;
use flotilla_client::ConsumerRecord;
use flotilla_compute::{Share, is_abandoned};
use flotilla_filter::{Facts, Filter};
use serde::Serialize;
use utoipa::ToSchema;

use super::SearchQuery;
use super::text::SearchedText;
use crate::problem::Problem;
use crate::routes::records::all_partitions::record_bytes;
use crate::routes::records::record::RecordBody;

/// For the key, for the value, and for all headers together.
const FIELD_BYTES_MAX: usize = 16 << 10;

/// A record must meet all of them.
pub(super) struct Conditions {
    key: Option<String>,
    text: Option<SearchedText>,
    filter: Option<Filter>,
}

#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FoundRecordBody {
    #[serde(flatten)]
    record: RecordBody,
    /// Of the key, the value and the headers, as they are stored.
    size_bytes: usize,
    /// Only the first 16 KiB of the key, of the value, and of the headers are returned.
    truncated: bool,
}

impl Conditions {
    pub(super) async fn read(query: &SearchQuery, share: &Share) -> Result<Self, Problem> {
        let filter = match query.filter.clone() {
            Some(text) => flotilla_compute::run(share, move || Filter::parse(&text))
                .await?
                .map(Some),
            None => Ok(None),
        };
        Ok(Self {
            key: query.key.clone(),
            text: query.text.as_deref().map(SearchedText::new),
            filter: filter.map_err(|error| Problem::invalid(format!("filter: {error}")))?,
        })
    }

    pub(super) fn select(&self, record: &ConsumerRecord) -> Result<bool, Problem> {
        let has_text = |text: &SearchedText| {
            let headers = record.headers.iter().map(|header| &header.value);
            let fields = [&record.key, &record.value].into_iter().chain(headers);
            fields.flatten().any(|field| text.is_in(field))
        };
        let passes = |filter: &Filter| {
            let facts = Facts {
                topic: record.topic.as_str(),
                partition: record.partition.get(),
                offset: record.offset.get(),
                publish_time: record.timestamp,
                key: record.key.as_deref(),
                headers: &record.headers,
                value: record.value.as_deref(),
            };
            filter.evaluate_until(&facts, is_abandoned).map_err(|error| {
                let (offset, partition) = (record.offset, record.partition);
                Problem::invalid(format!(
                    "filter: too expensive for offset {offset} of partition {partition}: {error}; \
                     simplify it, or exclude that record"
                ))
            })
        };
        let has_key = |key: &String| record.key.as_deref() == Some(key.as_bytes());
        let is_candidate =
            self.key.as_ref().is_none_or(has_key) && self.text.as_ref().is_none_or(has_text);
        Ok(is_candidate && self.filter.as_ref().map_or(Ok(true), passes)?)
    }
}

impl FoundRecordBody {
    /// Also returns the size of what is left of the record.
    pub(super) fn new(mut record: ConsumerRecord) -> (Self, usize) {
        let size_bytes = record_bytes(&record);
        cut(&mut record.key, FIELD_BYTES_MAX);
        cut(&mut record.value, FIELD_BYTES_MAX);
        let mut room = FIELD_BYTES_MAX;
        record.headers.retain_mut(|header| {
            let Some(left) = room.checked_sub(header.key.len()) else {
                return false;
            };
            room = left - cut(&mut header.value, left);
            true
        });
        let bytes = record_bytes(&record);
        let body = Self {
            record: record.into(),
            size_bytes,
            truncated: bytes < size_bytes,
        };
        (body, bytes)
    }
}

/// Text is not cut inside a character. Returns the new length.
fn cut(field: &mut Option<Bytes>, bytes_max: usize) -> usize {
    let Some(bytes) = field else {
        return 0;
    };
    if bytes.len() > bytes_max {
        let end = match str::from_utf8(&bytes[..bytes_max]) {
            Err(error) if error.error_len().is_none() => error.valid_up_to(),
            _ => bytes_max,
        };
        bytes.truncate(end);
    }
    bytes.len()
}
