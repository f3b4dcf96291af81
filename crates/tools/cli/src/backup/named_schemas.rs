//! Finds the schemas that restored records name. A subject such as `shop.Paid` does not say which topics use it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use flotilla_batch::{Header, RecordBatch};
use flotilla_formats::{Framed, Part, SchemaKey};
use flotilla_types::{SchemaGuid, SchemaId};

/// The schemas that are searched for, with their ids.
#[derive(Debug, Default)]
pub(super) struct SearchedSchemas(BTreeMap<SchemaKey, u32>);

impl SearchedSchemas {
    /// Takes ids with their GUIDs.
    pub(super) fn new<'a>(schemas: impl IntoIterator<Item = (u32, &'a str)>) -> Self {
        let mut keys = BTreeMap::new();
        for (id, guid) in schemas {
            keys.insert(SchemaKey::Id(SchemaId::new(id)), id);
            // No header can have an invalid GUID.
            if let Ok(guid) = SchemaGuid::parse(guid) {
                keys.insert(SchemaKey::Guid(guid), id);
            }
        }
        Self(keys)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The ids that a record with this key, value and headers names.
    pub(super) fn in_record(
        &self,
        key: Option<&Bytes>,
        value: Option<&Bytes>,
        headers: &[Header],
    ) -> impl Iterator<Item = u32> + use<> {
        let id_of = |part: Part, payload: Option<&Bytes>| {
            let header = headers
                .iter()
                .rfind(|header| header.key == part.header_name());
            let framed = Framed::parse(payload?, header.and_then(|header| header.value.as_deref()));
            self.0.get(&framed.ok()?.schema).copied()
        };
        [id_of(Part::Key, key), id_of(Part::Value, value)]
            .into_iter()
            .flatten()
    }

    /// This decompresses the batches. The records of one that cannot be read need no schema.
    pub(super) fn in_batches(&self, batches: Vec<Bytes>) -> BTreeSet<u32> {
        let mut ids = BTreeSet::new();
        for batch in batches {
            let Ok(records) = RecordBatch::parse_trusted(batch).and_then(|batch| batch.records())
            else {
                continue;
            };
            for record in records {
                ids.extend(self.in_record(
                    record.key.as_ref(),
                    record.value.as_ref(),
                    &record.headers,
                ));
            }
        }
        ids
    }
}
