//! Parsed schemas, within a limit of memory. An id never changes its meaning, so entries do not expire.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use flotilla_formats::SchemaKey;

use crate::RegisteredSchema;

#[derive(Debug)]
pub(crate) struct Cache {
    schemas: HashMap<SchemaKey, Arc<RegisteredSchema>>,
    /// With their sizes. The oldest is first, and is evicted first.
    order: VecDeque<(SchemaKey, usize)>,
    bytes: usize,
    bytes_max: usize,
}

impl Cache {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            schemas: HashMap::new(),
            order: VecDeque::new(),
            bytes: 0,
            bytes_max,
        }
    }

    pub(crate) fn get(&self, key: SchemaKey) -> Option<Arc<RegisteredSchema>> {
        self.schemas.get(&key).cloned()
    }

    pub(crate) fn insert(&mut self, key: SchemaKey, schema: Arc<RegisteredSchema>, bytes: usize) {
        if self.schemas.insert(key, schema).is_some() {
            return;
        }
        self.bytes += bytes;
        while self.bytes > self.bytes_max
            && let Some((oldest, its_bytes)) = self.order.pop_front()
        {
            self.schemas.remove(&oldest);
            self.bytes -= its_bytes;
        }
        self.order.push_back((key, bytes));
    }
}

#[cfg(test)]
mod tests {
    use flotilla_formats::Schema;
    use flotilla_types::{SchemaId, SchemaType};

    use super::*;

    #[test]
    fn oldest_schemas_are_evicted_and_the_newest_always_stays() {
        let mut cache = Cache::new(100);
        let mut kept_after = |id, bytes| {
            let id = SchemaId::new(id);
            let schema = Schema::parse(SchemaType::Avro, r#""int""#, &[]).unwrap();
            cache.insert(
                SchemaKey::Id(id),
                Arc::new(RegisteredSchema { id, schema }),
                bytes,
            );
            let is_kept = |id: &u32| cache.get(SchemaKey::Id(SchemaId::new(*id))).is_some();
            (1..=4).filter(is_kept).collect::<Vec<_>>()
        };
        assert_eq!(kept_after(1, 50), [1]);
        assert_eq!(kept_after(1, 50), [1]);
        assert_eq!(kept_after(2, 50), [1, 2]);
        assert_eq!(kept_after(3, 50), [2, 3]);
        assert_eq!(kept_after(4, 500), [4]);
    }
}
