//! Whether two schemas give every value the same bytes.

use std::collections::HashSet;

use crate::limits::AVRO_COMPARISON_STEPS_MAX;
use crate::types::{Kind, Type, TypeId, Types};

/// Schemas that are too large to compare count as different.
pub(crate) fn same_encoding(first: (&Types, TypeId), second: (&Types, TypeId)) -> bool {
    let mut visited = HashSet::new();
    let mut pending = vec![(first.1, second.1)];
    let mut steps = 0;
    while let Some(pair) = pending.pop() {
        if !visited.insert(pair) {
            continue;
        }
        let left = &first.0[pair.0];
        let right = &second.0[pair.1];
        let is_same = match (&left.kind, &right.kind) {
            (Kind::Array(left), Kind::Array(right)) | (Kind::Map(left), Kind::Map(right)) => {
                pending.push((*left, *right));
                true
            }
            (Kind::Union(left), Kind::Union(right)) => {
                steps += left.len();
                pending.extend(left.iter().copied().zip(right.iter().copied()));
                left.len() == right.len()
            }
            (Kind::Record(left), Kind::Record(right)) => {
                steps += left.fields.len();
                let mut fields = left.fields.iter().zip(&right.fields);
                pending.extend(
                    fields
                        .clone()
                        .map(|(left, right)| (left.type_id, right.type_id)),
                );
                left.fields.len() == right.fields.len()
                    && fields.all(|(left, right)| left.name == right.name)
            }
            (Kind::Enum(left), Kind::Enum(right)) => {
                steps += left.symbols.len();
                left.symbols == right.symbols
            }
            (Kind::Fixed(left), Kind::Fixed(right)) => left.size == right.size,
            (left, right) => left.is_same_kind(right),
        };
        steps += 1;
        if !is_same || meaning(left) != meaning(right) || steps > AVRO_COMPARISON_STEPS_MAX {
            return false;
        }
    }
    true
}

/// The logical type and the scale, without which equal bytes are different values.
fn meaning(current: &Type) -> (Option<&str>, Option<u16>) {
    let scale = current.decimal.map(|decimal| decimal.scale);
    (current.logical_type(), scale)
}
