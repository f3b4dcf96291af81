//! Which parts of a record a subscription decodes.

use std::sync::Arc;

use flotilla_client::{ConsumerRecord, Decoding, FilterErrorPolicy};
use flotilla_codec::{Part, RecordPart, SchemaKey};
use flotilla_filter::Filter;

/// The settings that decide whether a record is delivered, and in which form.
#[derive(Clone, Debug, Default)]
pub struct Rules {
    pub filter: Option<Arc<Filter>>,
    pub decoding: Decoding,
    pub on_filter_error: FilterErrorPolicy,
}

impl Rules {
    /// False if the record is filtered and delivered as it is.
    pub fn decodes(&self, record: &ConsumerRecord) -> bool {
        Part::ALL
            .into_iter()
            .any(|part| self.decoded_part(record, part).is_some())
    }

    /// The schema that a part needs.
    pub(crate) fn schema_of(&self, record: &ConsumerRecord, part: Part) -> Option<SchemaKey> {
        self.decoded_part(record, part)?.schema()
    }

    /// The key or the value, if it is decoded. With `decode`, a value that names no schema must be JSON already. Keys are often
    /// plain, even beside values with a schema.
    pub(crate) fn decoded_part<'a>(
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

    pub(crate) fn filter_reads(&self, part: Part) -> bool {
        self.filter.as_ref().is_some_and(|filter| match part {
            Part::Key => filter.reads_key(),
            Part::Value => filter.reads_message(),
        })
    }
}

impl PartialEq for Rules {
    fn eq(&self, other: &Self) -> bool {
        self.decoding == other.decoding
            && self.on_filter_error == other.on_filter_error
            && self.filter.as_deref().map(Filter::text) == other.filter.as_deref().map(Filter::text)
    }
}

/// What the filter of a redrive decodes. One on the headers of dead letters must also find those that cannot be decoded.
pub const fn redrive_decoding(of_subscription: Decoding) -> Decoding {
    match of_subscription {
        Decoding::Body => Decoding::Filter,
        decoding => decoding,
    }
}
