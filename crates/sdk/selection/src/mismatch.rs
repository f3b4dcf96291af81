//! Compares the fields that a filter reads with the versions of some subjects. This does no I/O.
//!
//! A version can be compatible for readers with a schema, and still change the JSON that a filter sees: a field is renamed, or
//! text becomes bytes. Trying records does not find all of that, because `has` and `==` do not fail.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flotilla_codec::{RegisteredSchema, Schema};
use flotilla_compute::is_abandoned;
use flotilla_filter::{Field, FieldUse, Usage};
use flotilla_json::{Coverage, Form, Shape, ValueKind, quoted};

/// The live versions of a subject, oldest first.
pub(crate) struct History {
    pub(crate) subject: String,
    pub(crate) versions: Vec<(u32, Arc<RegisteredSchema>)>,
}

/// Why a filter does not select what its author expects.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    #[error("no schema of the topic has {0}")]
    UnknownField(Field),
    #[error("{field} is {found} in the schemas of the topic, but the filter expects {expected}")]
    WrongKind {
        field: Field,
        found: Form,
        expected: ValueKind,
    },
    #[error("{field} is never {} in the schemas of the topic", quoted(.symbol))]
    UnknownSymbol { field: Field, symbol: String },
    #[error("in version {version} of subject {subject}, {field} {change}")]
    Changed {
        subject: String,
        version: u32,
        field: Field,
        change: Change,
    },
}

/// What a version has done to a field of the version before it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Change {
    #[error("no longer exists")]
    Removed,
    #[error("no longer exists in some branches of a union, or these have a wrapper now")]
    RemovedFromBranch,
    #[error("is {later} instead of {earlier}")]
    Retyped { earlier: Form, later: Form },
    #[error("can no longer be {}", quoted(.0))]
    SymbolRemoved(String),
    #[error("is left out if it is not set, instead of having a default")]
    Omissible,
    #[error("has a default if it is not set, instead of being left out")]
    Defaulted,
}

/// The shapes of one field in one version, by the name of the message's type.
type Shapes = BTreeMap<String, Shape>;

/// The shapes of the filter's fields in one version.
struct Version<'a> {
    number: u32,
    fields: BTreeMap<&'a Field, Shapes>,
}

/// `uses` are all in the values, or all in the keys, and `histories` describe that part.
pub(crate) fn find(uses: &[&FieldUse], histories: &[History]) -> Vec<Mismatch> {
    let fields: BTreeSet<_> = uses.iter().map(|used| &used.field).collect();
    let mut mismatches = Vec::new();
    let mut overall: BTreeMap<&Field, Shape> = BTreeMap::new();
    for history in histories {
        let mut previous: Option<Version<'_>> = None;
        for (number, registered) in &history.versions {
            let Some(version) = Version::of(*number, &registered.schema, &fields) else {
                return mismatches;
            };
            for (field, shapes) in &version.fields {
                let merged = merged(shapes.values());
                overall.entry(field).or_default().merge(&merged);
            }
            if let Some(earlier) = &previous {
                mismatches.extend(changes(uses, &history.subject, earlier, &version));
            }
            previous = Some(version);
        }
    }
    for used in uses {
        mismatches.extend(
            overall
                .get(&used.field)
                .and_then(|shape| misfit(used, shape)),
        );
    }
    let mut distinct = Vec::new();
    for mismatch in mismatches {
        if !distinct.contains(&mismatch) {
            distinct.push(mismatch);
        }
    }
    distinct
}

impl<'a> Version<'a> {
    /// `None` if nobody waits for the result any longer.
    fn of(number: u32, schema: &Schema, fields: &BTreeSet<&'a Field>) -> Option<Self> {
        let mut shapes = BTreeMap::new();
        for field in fields {
            if is_abandoned() {
                return None;
            }
            shapes.insert(*field, shapes_of(field, schema));
        }
        Some(Self {
            number,
            fields: shapes,
        })
    }

    fn has(&self, field: &Field) -> bool {
        let mut shapes = self.fields[field].values();
        shapes.any(|shape| !shape.forms.is_empty())
    }
}

/// The name of the type is like an enum.
fn shapes_of(field: &Field, schema: &Schema) -> Shapes {
    if !field.is_message_type() {
        return schema.shapes(&field.path);
    }
    let mut shape = Shape::default();
    shape.symbols.extend(schema.type_names());
    if !shape.symbols.is_empty() {
        shape.forms.insert(Form::Symbol);
    }
    Shapes::from([(String::new(), shape)])
}

fn changes(
    uses: &[&FieldUse],
    subject: &str,
    earlier: &Version<'_>,
    later: &Version<'_>,
) -> Vec<Mismatch> {
    // A filter that reads a field which this version has added was written with this version in mind.
    let mut fields = later.fields.keys();
    let knows_later = fields.any(|field| later.has(field) && !earlier.has(field));
    let mut mismatches = Vec::new();
    for used in uses {
        let before = &earlier.fields[&used.field];
        let after = &later.fields[&used.field];
        for (name, shape) in before {
            let Some(successor) = successor(name, before, after) else {
                continue;
            };
            match change(&used.usage, shape, &successor) {
                Some(Change::Removed | Change::RemovedFromBranch) if knows_later => {}
                Some(change) => mismatches.push(Mismatch::Changed {
                    subject: subject.to_owned(),
                    version: later.number,
                    field: used.field.clone(),
                    change,
                }),
                None => {}
            }
        }
    }
    mismatches
}

/// The shape in the type with this name, or else in the new types, to one of which it can have been renamed.
fn successor(name: &str, before: &Shapes, after: &Shapes) -> Option<Shape> {
    if let Some(shape) = after.get(name) {
        return Some(shape.clone());
    }
    let new = after.iter().filter(|(name, _)| !before.contains_key(*name));
    let new: Vec<_> = new.map(|(_, shape)| shape).collect();
    (!new.is_empty()).then(|| merged(new))
}

fn change(usage: &Usage, earlier: &Shape, later: &Shape) -> Option<Change> {
    let is_unknown = earlier.coverage.max(later.coverage) == Coverage::Unknown;
    // Where the filter has not worked before, this version is not the cause.
    if is_unknown || earlier.forms.is_empty() || !fits(usage, earlier) {
        return None;
    }
    let Some(later_form) = later.forms.first() else {
        return Some(Change::Removed);
    };
    if later.found_step_count < earlier.found_step_count {
        return Some(Change::RemovedFromBranch);
    }
    let has_equivalent = |form: &Form| {
        let mut forms = later.forms.iter();
        forms.any(|other| is_equivalent(usage, form, other))
    };
    if let Some(form) = earlier.forms.iter().find(|form| !has_equivalent(form)) {
        return Some(Change::Retyped {
            earlier: form.clone(),
            later: later_form.clone(),
        });
    }
    let mut removed = earlier.symbols.difference(&later.symbols);
    if !later.forms.contains(&Form::Text)
        && let Some(symbol) = removed.find(|symbol| depends_on_symbol(usage, symbol))
    {
        return Some(Change::SymbolRemoved(symbol.clone()));
    }
    match (earlier.is_omissible, later.is_omissible) {
        (false, true) => Some(Change::Omissible),
        (true, false) => Some(Change::Defaulted),
        (false, false) | (true, true) => None,
    }
}

/// Whether a value gives the same result in both forms.
fn is_equivalent(usage: &Usage, earlier: &Form, later: &Form) -> bool {
    match (earlier, later) {
        _ if earlier == later || *usage == Usage::Presence => true,
        // Comparisons mix integers and fractions, but arithmetic does not.
        (Form::Integer, Form::Fraction) | (Form::Fraction, Form::Integer) => *usage != Usage::Other,
        (Form::Integer, Form::Measure(_))
        | (Form::Measure(_), Form::Integer)
        | (Form::Symbol, Form::Text)
        | (Form::Text, Form::Symbol) => true,
        _ => false,
    }
}

fn depends_on_symbol(usage: &Usage, symbol: &str) -> bool {
    match usage {
        Usage::Presence => false,
        Usage::Equality { text, .. } => text.as_deref() == Some(symbol),
        Usage::Member(text) => text == symbol,
        Usage::Requires(_) | Usage::Other => true,
    }
}

fn fits(usage: &Usage, shape: &Shape) -> bool {
    let has_kind = |kind| shape.forms.iter().any(|form| form.kind() == kind);
    usage.expected_kind().is_none_or(has_kind) && unknown_symbol(usage, shape).is_none()
}

fn unknown_symbol<'a>(usage: &'a Usage, shape: &Shape) -> Option<&'a str> {
    let Usage::Equality {
        text: Some(text), ..
    } = usage
    else {
        return None;
    };
    let is_other_text = |form: &Form| matches!(form, Form::Text | Form::Base64);
    let is_enum = shape.forms.contains(&Form::Symbol) && !shape.forms.iter().any(is_other_text);
    (is_enum && !shape.symbols.contains(text)).then_some(text)
}

/// `shape` has all versions together.
fn misfit(used: &FieldUse, shape: &Shape) -> Option<Mismatch> {
    if shape.coverage == Coverage::Unknown || matches!(used.usage, Usage::Member(_)) {
        return None;
    }
    let field = used.field.clone();
    let Some(found) = shape.forms.first().cloned() else {
        return (shape.coverage == Coverage::Complete).then_some(Mismatch::UnknownField(field));
    };
    if fits(&used.usage, shape) {
        return None;
    }
    if let Some(symbol) = unknown_symbol(&used.usage, shape) {
        let symbol = symbol.to_owned();
        return Some(Mismatch::UnknownSymbol { field, symbol });
    }
    Some(Mismatch::WrongKind {
        field,
        found,
        expected: used.usage.expected_kind()?,
    })
}

fn merged<'a>(shapes: impl IntoIterator<Item = &'a Shape>) -> Shape {
    let mut all = Shape::default();
    for shape in shapes {
        all.merge(shape);
    }
    all
}
