//! Keeps parsed schemas within a limit of memory. A schema never changes, so entries do not expire.

use std::hash::Hash;

use lru::LruCache;

/// Evicts the entries that were used least recently. An entry that exceeds the limit is kept alone.
#[derive(Debug)]
pub struct Cache<K: Hash + Eq, V> {
    /// With their sizes.
    entries: LruCache<K, (V, usize)>,
    bytes: usize,
    bytes_max: usize,
}

impl<K: Hash + Eq, V: Clone> Cache<K, V> {
    pub fn new(bytes_max: usize) -> Self {
        Self {
            entries: LruCache::unbounded(),
            bytes: 0,
            bytes_max,
        }
    }

    pub fn get(&mut self, key: &K) -> Option<V> {
        self.entries.get(key).map(|(value, _)| value.clone())
    }

    pub fn insert(&mut self, key: K, value: V, bytes: usize) {
        self.bytes += bytes;
        if let Some((_, replaced_bytes)) = self.entries.put(key, (value, bytes)) {
            self.bytes -= replaced_bytes;
        }
        while self.bytes > self.bytes_max
            && self.entries.len() > 1
            && let Some((_, (_, evicted_bytes))) = self.entries.pop_lru()
        {
            self.bytes -= evicted_bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn least_recently_used_entries_are_evicted_and_the_newest_always_stays() {
        let mut cache = Cache::new(100);
        for key in [1, 1, 2] {
            cache.insert(key, key, 50);
        }
        assert_eq!(cache.get(&1), Some(1));
        cache.insert(3, 3, 50);
        assert_eq!(
            [1, 2, 3].map(|key| cache.get(&key)),
            [Some(1), None, Some(3)]
        );
        cache.insert(4, 4, 500);
        assert_eq!([1, 3, 4].map(|key| cache.get(&key)), [None, None, Some(4)]);
    }
}
