//! Comparisons of a field with a constant of another type.
//!
//! In CEL, `"100" == 100` is false. But the author of `message.price == 100` has expected a number, so the result for text is
//! unknown. An evaluation first takes such a comparison for an error. If that decides its result, it is repeated by the rules of
//! CEL, because a message that these rules select stays selected.

use std::collections::{BTreeMap, BTreeSet};

use cel::common::types::{CelBool, CelDouble, CelInt, CelList, CelMap, CelString, CelUInt};
use cel::common::value::Val;
use flotilla_json::ValueKind;

use crate::fields::{Field, FieldUse, Usage};

/// What an expression expects of one of its operands.
#[derive(Clone, Debug)]
pub(crate) struct Expectation {
    field: Field,
    kind: ValueKind,
    allows_null: bool,
}

#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum WrongKind {
    #[error("{0} is text, but the filter expects a number: compare double({0})")]
    TextForNumber(Field),
    #[error("{field} is {found}, but the filter expects {expected}")]
    Other {
        field: Field,
        found: ValueKind,
        expected: ValueKind,
    },
    #[error("{0} is null: test `{0} != null` first")]
    Null(Field),
}

/// By the id of the operand. A field that is compared with constants of several kinds can have any.
pub(crate) fn expectations(uses: &[FieldUse]) -> BTreeMap<u64, Expectation> {
    let mut kinds: BTreeMap<&Field, BTreeSet<ValueKind>> = BTreeMap::new();
    for used in uses {
        let of_field = kinds.entry(&used.field).or_default();
        of_field.extend(used.usage.expected_kind());
    }
    let mut expectations = BTreeMap::new();
    for used in uses {
        if let Some(kind) = used.usage.expected_kind()
            && kinds[&used.field].len() == 1
        {
            let expectation = Expectation {
                field: used.field.clone(),
                kind,
                allows_null: matches!(used.usage, Usage::Equality { .. }),
            };
            expectations.insert(used.id, expectation);
        }
    }
    expectations
}

impl Expectation {
    pub(crate) fn check(&self, value: &dyn Val) -> Result<(), WrongKind> {
        let field = || self.field.clone();
        match (kind_of(value), self.kind) {
            (Some(found), expected) if found == expected => Ok(()),
            (None, _) if self.allows_null => Ok(()),
            (None, _) => Err(WrongKind::Null(field())),
            (Some(ValueKind::Text), ValueKind::Number) => Err(WrongKind::TextForNumber(field())),
            (Some(found), expected) => Err(WrongKind::Other {
                field: field(),
                found,
                expected,
            }),
        }
    }
}

/// `None` for null, the only other value that a field can have.
fn kind_of(value: &dyn Val) -> Option<ValueKind> {
    if value.downcast_ref::<CelString<'_>>().is_some() {
        Some(ValueKind::Text)
    } else if value.downcast_ref::<CelInt>().is_some()
        || value.downcast_ref::<CelDouble>().is_some()
        || value.downcast_ref::<CelUInt>().is_some()
    {
        Some(ValueKind::Number)
    } else if value.downcast_ref::<CelBool>().is_some() {
        Some(ValueKind::Boolean)
    } else if value.downcast_ref::<CelList<'_>>().is_some() {
        Some(ValueKind::List)
    } else if value.downcast_ref::<CelMap<'_>>().is_some() {
        Some(ValueKind::Object)
    } else {
        None
    }
}
