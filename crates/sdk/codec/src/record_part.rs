//! The key or the value of a record, with the header that can name its schema.

use flotilla_client::ConsumerRecord;
use flotilla_formats::{Framed, FramingError, Part, SchemaKey};
use flotilla_types::SchemaId;

#[derive(Clone, Copy, Debug)]
pub struct RecordPart<'a> {
    pub payload: &'a [u8],
    /// The value of the last header that names the schema of this part.
    pub header: Option<&'a [u8]>,
}

impl<'a> RecordPart<'a> {
    /// `None` if the record has no key, or is a tombstone.
    pub fn of(record: &'a ConsumerRecord, part: Part) -> Option<Self> {
        let payload = match part {
            Part::Key => record.key.as_deref()?,
            Part::Value => record.value.as_deref()?,
        };
        let mut headers = record.headers.iter();
        let header = headers.rfind(|header| header.key == part.header_name());
        let header = header.and_then(|header| header.value.as_deref());
        Some(Self { payload, header })
    }

    pub fn framed(self) -> Result<Framed<'a>, FramingError> {
        Framed::parse(self.payload, self.header)
    }

    /// The schema that the part names, if a serializer can have written it. Plain data often looks like a frame: a small number of
    /// 8 bytes has the id 0. Serializers write a GUID only into headers.
    pub fn schema(self) -> Option<SchemaKey> {
        let schema = self.framed().ok()?.schema;
        let is_plausible = match schema {
            SchemaKey::Id(id) => id.get() > 0 && id <= SchemaId::MAX,
            SchemaKey::Guid(_) => false,
        };
        (is_plausible || self.header.is_some()).then_some(schema)
    }
}
