//! A name may be defined twice if both definitions are equal, as when two references contain the same type.
//!
//! As in Java, documentation, aliases and the default of an enum do not count.

use std::collections::BTreeMap;

use crate::json::{self, KeyOrder};
use crate::types::{Field, Kind, Properties, Type, TypeId, Types};

pub(super) fn is_equal(types: &Types, first: &Type, second: &Type) -> bool {
    let has_equal_parts = match (&first.kind, &second.kind) {
        (Kind::Record(first), Kind::Record(second)) => {
            let mut pairs = first.fields.iter().zip(&second.fields);
            first.fields.len() == second.fields.len()
                && pairs.all(|(first, second)| is_equal_field(types, first, second))
        }
        (Kind::Enum(first), Kind::Enum(second)) => first.symbols == second.symbols,
        (Kind::Fixed(first), Kind::Fixed(second)) => first.size == second.size,
        (Kind::Array(first), Kind::Array(second)) | (Kind::Map(first), Kind::Map(second)) => {
            is_equal_use(types, *first, *second)
        }
        (Kind::Union(first), Kind::Union(second)) => {
            let mut pairs = first.iter().zip(second);
            first.len() == second.len()
                && pairs.all(|(first, second)| is_equal_use(types, *first, *second))
        }
        (first, second) => first.is_same_kind(second),
    };
    has_equal_parts && sorted(&first.properties) == sorted(&second.properties)
}

/// Each name has one id, so the recursion ends at types with a name.
fn is_equal_use(types: &Types, first: TypeId, second: TypeId) -> bool {
    let has_name = types[first].kind.declaration().is_some();
    first == second || (!has_name && is_equal(types, &types[first], &types[second]))
}

fn is_equal_field(types: &Types, first: &Field, second: &Field) -> bool {
    first.name == second.name
        && first.order == second.order
        && first.default.as_deref().map(normalized) == second.default.as_deref().map(normalized)
        && sorted(&first.properties) == sorted(&second.properties)
        && is_equal_use(types, first.type_id, second.type_id)
}

fn sorted(properties: &Properties) -> BTreeMap<&String, String> {
    properties
        .iter()
        .map(|(key, value)| (key, normalized(value)))
        .collect()
}

fn normalized(value: &str) -> String {
    json::compact(&json::reread(value), KeyOrder::Sorted)
}
