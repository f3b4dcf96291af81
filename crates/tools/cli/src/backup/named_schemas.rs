//! Finds the schemas that restored records name. A subject such as `shop.Paid` does not say which topics use it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use flotilla_batch::{Header, RecordBatch};
use flotilla_formats::{Framed, Part, SchemaKey};
use flotilla_types::{SchemaGuid, SchemaId};

/// The schemas that are searched for, with their ids.
#[derive(Debug, Default)]
pub(super) struct SearchedSchemas(BTreeMap<SchemaKey, u32>);

/// An id that a key or a value names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NamedSchema {
    pub(super) id: u32,
    /// Binary keys and numbers of 8 bytes often begin like encoded data: 20,000,000 seems to have the id 1. Their schema is
    /// restored if that is possible, and never stops a restore.
    pub(super) may_be_plain: bool,
}

impl NamedSchema {
    pub(super) fn conflict_warning(self) -> String {
        format!(
            "warning: schema {} conflicts with the registry of the cluster, and is not restored. Some keys or values begin like \
             its id. That is harmless for plain data, such as numbers. If they are encoded, read them without decoding",
            self.id
        )
    }
}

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
    ) -> impl Iterator<Item = NamedSchema> + use<> {
        let id_of = |part: Part, payload: Option<&Bytes>| {
            let header = headers
                .iter()
                .rfind(|header| header.key == part.header_name());
            let header = header.and_then(|header| header.value.as_deref());
            let payload = payload?;
            let framed = Framed::parse(payload, header).ok()?;
            let is_key_or_number = matches!(part, Part::Key) || payload.len() == size_of::<u64>();
            Some(NamedSchema {
                id: *self.0.get(&framed.schema)?,
                may_be_plain: header.is_none() && is_key_or_number,
            })
        };
        [id_of(Part::Key, key), id_of(Part::Value, value)]
            .into_iter()
            .flatten()
    }

    /// This decompresses the batches. The records of one that cannot be read need no schema.
    pub(super) fn in_batches(&self, batches: Vec<Bytes>) -> BTreeSet<NamedSchema> {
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
