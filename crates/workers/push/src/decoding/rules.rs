//! Which parts of a record a subscription decodes.

use std::sync::Arc;

use flotilla_client::{ConsumerRecord, Decoding};
use flotilla_codec::{Part, RecordPart, SchemaKey};
use flotilla_filter::Filter;

/// The settings that decide whether a record is delivered, and in which form.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rules {
    pub(crate) filter: Option<Arc<Filter>>,
    pub(crate) decoding: Decoding,
}

impl Rules {
    /// False if the record is filtered and delivered as it is.
    pub(crate) fn decodes(&self, record: &ConsumerRecord) -> bool {
        Part::ALL
            .into_iter()
            .any(|part| self.decoded_part(record, part).is_some())
    }

    pub(super) fn schemas(&self, record: &ConsumerRecord) -> impl Iterator<Item = SchemaKey> {
        let parts = Part::ALL.map(|part| self.decoded_part(record, part));
        parts.into_iter().filter_map(|part| part?.schema())
    }

    /// The key or the value, if it is decoded. With `decode`, a value that names no schema must be JSON already. Keys are often
    /// plain, even beside values with a schema.
    pub(super) fn decoded_part<'a>(
        &self,
        record: &'a ConsumerRecord,
        part: Part,
    ) -> Option<RecordPart<'a>> {
        let is_asked_for = self.decoding != Decoding::None;
        let is_needed = self.decoding == Decoding::Body || self.filter_reads(part);
        if !is_needed || (part == Part::Key && !is_asked_for) {
            return None;
        }
        let found = RecordPart::of(record, part)?;
        let is_required = found.header.is_some() || (part == Part::Value && is_asked_for);
        (is_required || found.schema().is_some()).then_some(found)
    }

    pub(super) fn filter_reads(&self, part: Part) -> bool {
        self.filter.as_ref().is_some_and(|filter| match part {
            Part::Key => filter.reads_key(),
            Part::Value => filter.reads_message(),
        })
    }
}

impl PartialEq for Rules {
    fn eq(&self, other: &Self) -> bool {
        self.decoding == other.decoding
            && self.filter.as_deref().map(Filter::text) == other.filter.as_deref().map(Filter::text)
    }
}
