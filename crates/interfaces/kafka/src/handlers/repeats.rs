//! Removes what a request repeats. A name takes a few bytes, and its answer can take a hundred kilobytes.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

/// Keeps the first of equal items.
pub(super) fn distinct<T: Clone + Eq + Hash>(mut items: Vec<T>) -> Vec<T> {
    let mut seen = HashSet::new();
    items.retain(|item| seen.insert(item.clone()));
    items
}

/// Adds the lists of a key that is repeated to its first one.
pub(super) fn merged<K: Clone + Eq + Hash, T>(lists: Vec<(K, Vec<T>)>) -> Vec<(K, Vec<T>)> {
    let (mut merged, mut places) = (Vec::new(), HashMap::new());
    for (key, items) in lists {
        match places.entry(key.clone()) {
            Entry::Vacant(place) => {
                place.insert(merged.len());
                merged.push((key, items));
            }
            Entry::Occupied(place) => merged[*place.get()].1.extend(items),
        }
    }
    merged
}

/// Each key once, with each of its items once.
pub(super) fn merged_distinct<K: Clone + Eq + Hash, T: Clone + Eq + Hash>(
    lists: Vec<(K, Vec<T>)>,
) -> Vec<(K, Vec<T>)> {
    let lists = merged(lists).into_iter();
    lists.map(|(key, items)| (key, distinct(items))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeats_are_removed_and_the_order_stays() {
        let lists = vec![("b", vec![2, 1, 2]), ("a", vec![1]), ("b", vec![1, 0])];
        assert_eq!(
            merged_distinct(lists),
            [("b", vec![2, 1, 0]), ("a", vec![1])]
        );
    }
}
