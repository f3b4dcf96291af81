//! Encodes JSON with a schema.
//!
//! The JSON need not name the branch of a union, so branches are tried. The choice for each object and array is
//! remembered: otherwise, nested unions would take exponential time.

mod candidate;
mod error;
mod integer;
mod scalar;

use std::collections::HashMap;

use flotilla_json::{Node, NodeKind};

use self::candidate::{Candidate, candidates};
pub use self::error::{EncodeError, EncodeErrorKind};
use crate::json::{self, excerpt};
use crate::limits::{
    AVRO_ENCODED_BYTES_MAX, AVRO_ENCODING_STEPS_BASE, AVRO_ENCODING_STEPS_MAX,
    AVRO_JSON_VALUES_MAX, AVRO_STEPS_PER_BYTE, AVRO_VALUE_DEPTH_MAX,
};
use crate::path::Segment;
use crate::types::{Field, Kind, Record, TypeId, Types};
use crate::write;

pub(crate) struct Encoder<'a> {
    types: &'a Types,
    out: Vec<u8>,
    /// For a union and the address of a value's text: the branch that fits, if any.
    choices: HashMap<(TypeId, usize), Option<Candidate>>,
    steps_left: usize,
    /// Whether integers can have their other notations.
    converts_integers: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Notation {
    /// What the decoder writes.
    Message,
    /// A default in a schema: bytes have one character each, and unknown fields are ignored.
    Default,
    /// A default as Java validates it: any string passes for bytes and symbols. The output is of no use.
    DefaultShape,
}

#[derive(Clone, Copy)]
struct Context {
    notation: Notation,
    depth: usize,
}

/// Copying or scanning this many bytes costs a step.
const BYTES_PER_STEP: usize = 8;
/// The cost of describing why a branch does not fit.
const STEPS_PER_ERROR: usize = 16;

pub(crate) fn from_json(types: &Types, root: TypeId, json: &[u8]) -> Result<Vec<u8>, EncodeError> {
    let json = str::from_utf8(json).map_err(|error| EncodeErrorKind::NotJson(error.to_string()))?;
    // The tree is many times as large as the text.
    if json.len() > AVRO_JSON_VALUES_MAX && json::value_count(json) > AVRO_JSON_VALUES_MAX {
        return Err(EncodeErrorKind::TooManyValues.into());
    }
    let node = Node::parse(json).map_err(|error| EncodeErrorKind::NotJson(error.to_string()))?;
    let encode = |converts_integers| -> Result<Vec<u8>, EncodeError> {
        let mut encoder = Encoder {
            converts_integers,
            ..Encoder::new(types, json.len())
        };
        let notation = Notation::Message;
        encoder.value(root, &node, Context { notation, depth: 0 })?;
        Ok(encoder.out)
    };
    // A branch of a union that needs a conversion must not compete with one that fits as it is.
    match encode(false) {
        Err(error) if !error.is_final() => encode(true),
        result => result,
    }
}

impl<'a> Encoder<'a> {
    pub(crate) fn new(types: &'a Types, input_bytes: usize) -> Self {
        Self {
            types,
            out: Vec::new(),
            choices: HashMap::new(),
            steps_left: input_bytes
                .saturating_mul(AVRO_STEPS_PER_BYTE)
                .saturating_add(AVRO_ENCODING_STEPS_BASE)
                .min(AVRO_ENCODING_STEPS_MAX),
            converts_integers: false,
        }
    }

    /// Whether Java accepts the default of a field. All calls share one budget.
    pub(crate) fn has_valid_default(&mut self, field: &Field) -> bool {
        self.out.clear();
        let notation = Notation::DefaultShape;
        field.default.is_none() || self.default(field, Context { notation, depth: 0 }).is_ok()
    }

    fn spend(&mut self, steps: usize) -> Result<(), EncodeError> {
        self.steps_left = self
            .steps_left
            .checked_sub(steps)
            .ok_or(EncodeErrorKind::TooManySteps)?;
        Ok(())
    }

    fn value(&mut self, id: TypeId, node: &Node<'_>, context: Context) -> Result<(), EncodeError> {
        self.spend(1)?;
        let target = &self.types[id];
        match (&target.kind, &node.kind) {
            (Kind::Union(branches), _) => self.union(id, branches, node, context)?,
            (Kind::Record(record), NodeKind::Object(members)) => {
                self.record(record, members, context.deeper()?)?;
            }
            (Kind::Array(item_type), NodeKind::Array(items)) => {
                self.array(*item_type, items, context.deeper()?)?;
            }
            (Kind::Map(value_type), NodeKind::Object(members)) => {
                self.map(*value_type, members, context.deeper()?)?;
            }
            (_, NodeKind::Object(_) | NodeKind::Array(_)) => {
                return Err(mismatch(scalar::expectation(target), node));
            }
            _ => {
                self.spend(node.text.len() / BYTES_PER_STEP)?;
                let mut encoded = scalar::encode(&mut self.out, target, node, context.notation);
                if encoded.is_none()
                    && self.converts_integers
                    && context.notation == Notation::Message
                {
                    encoded = scalar::encode_converted(&mut self.out, target, node);
                }
                encoded.ok_or_else(|| mismatch(scalar::expectation(target), node))?;
            }
        }
        if self.out.len() > AVRO_ENCODED_BYTES_MAX {
            return Err(EncodeErrorKind::TooLarge.into());
        }
        Ok(())
    }

    fn array(
        &mut self,
        item_type: TypeId,
        items: &[Node<'_>],
        context: Context,
    ) -> Result<(), EncodeError> {
        if !items.is_empty() {
            write::index(&mut self.out, items.len());
        }
        for (index, item) in items.iter().enumerate() {
            self.value(item_type, item, context)
                .map_err(|error| error.inside(Segment::Item(index)))?;
        }
        write::index(&mut self.out, 0);
        Ok(())
    }

    fn map(
        &mut self,
        value_type: TypeId,
        members: &[(&str, Node<'_>)],
        context: Context,
    ) -> Result<(), EncodeError> {
        if !members.is_empty() {
            write::index(&mut self.out, members.len());
        }
        for (key, value) in members {
            self.spend(key.len() / BYTES_PER_STEP)?;
            let key = json::content(key);
            write::string(&mut self.out, &key);
            self.value(value_type, value, context)
                .map_err(|error| error.inside(Segment::field(&key)))?;
        }
        write::index(&mut self.out, 0);
        Ok(())
    }

    fn record(
        &mut self,
        record: &Record,
        members: &[(&str, Node<'_>)],
        context: Context,
    ) -> Result<(), EncodeError> {
        self.spend(record.fields.len() / BYTES_PER_STEP)?;
        let is_strict = context.notation == Notation::Message;
        let mut values = vec![None; record.fields.len()];
        for (key, value) in members {
            self.spend(1 + key.len() / BYTES_PER_STEP)?;
            let key = json::content(key);
            let refusal = match record.positions.get(&*key) {
                Some(&position) if values[position].replace(value).is_none() => continue,
                _ if !is_strict => continue,
                Some(_) => EncodeErrorKind::DuplicateField,
                None => EncodeErrorKind::UnknownField(record.declaration.name.full().to_owned()),
            };
            return Err(EncodeError::from(refusal).inside(Segment::field(&key)));
        }
        for (field, value) in record.fields.iter().zip(values) {
            let encoded = match value {
                Some(value) => self.value(field.type_id, value, context),
                None => self.default(field, context),
            };
            encoded.map_err(|error| error.inside(Segment::field(&field.name)))?;
        }
        Ok(())
    }

    fn default(&mut self, field: &Field, mut context: Context) -> Result<(), EncodeError> {
        let default = field
            .default
            .as_deref()
            .ok_or(EncodeErrorKind::MissingField)?;
        self.spend(default.len() / BYTES_PER_STEP)?;
        if context.notation == Notation::Message {
            context.notation = Notation::Default;
        }
        // Java accepts NaN and the infinities only here, and not inside a union or an array.
        let is_float = matches!(self.types[field.type_id].kind, Kind::Float | Kind::Double);
        if is_float && default.starts_with('"') {
            context.notation = Notation::Default;
        }
        match self.value(field.type_id, &json::reread(default), context) {
            Err(error) if !error.is_final() => Err(EncodeErrorKind::InvalidDefault.into()),
            other => other,
        }
    }

    fn union(
        &mut self,
        id: TypeId,
        branches: &[TypeId],
        node: &Node<'_>,
        context: Context,
    ) -> Result<(), EncodeError> {
        let key = (id, node.text.as_ptr().addr());
        let candidates = match self.choices.get(&key) {
            Some(choice) => choice.iter().copied().collect(),
            None => {
                self.spend(branches.len())?;
                candidates(self.types, id, branches, node, context.notation)
            }
        };
        let has_parts = matches!(node.kind, NodeKind::Object(_) | NodeKind::Array(_));
        let is_remembered = has_parts && candidates.len() > 1;
        let start = self.out.len();
        let mut first_error = None;
        for (position, &candidate) in candidates.iter().enumerate() {
            match self.branch(candidate, node, context) {
                Ok(()) => {
                    self.refuse_rivals(candidate, &candidates[position + 1..], node, context)?;
                    if is_remembered {
                        self.choices.insert(key, Some(candidate));
                    }
                    return Ok(());
                }
                Err(error) if error.is_final() => return Err(error),
                Err(error) => first_error = first_error.or(Some(error)),
            }
            self.out.truncate(start);
            self.spend(STEPS_PER_ERROR)?;
        }
        if is_remembered {
            self.choices.insert(key, None);
        }
        Err(first_error.unwrap_or_else(|| mismatch(self.describe(branches), node)))
    }

    fn branch(
        &mut self,
        candidate: Candidate,
        node: &Node<'_>,
        mut context: Context,
    ) -> Result<(), EncodeError> {
        write::index(&mut self.out, candidate.index);
        if candidate.needs_wrapper {
            context = context.deeper()?;
        }
        match &node.kind {
            NodeKind::Object(members) if candidate.is_in_wrapper => {
                let (name, value) = &members[0];
                self.value(candidate.type_id, value, context)
                    .map_err(|error| error.inside(Segment::field(&json::content(name))))
            }
            _ => self.value(candidate.type_id, node, context),
        }
    }

    /// Fails if another named branch fits as well as the chosen one.
    fn refuse_rivals(
        &mut self,
        chosen: Candidate,
        others: &[Candidate],
        node: &Node<'_>,
        context: Context,
    ) -> Result<(), EncodeError> {
        if context.notation != Notation::Message {
            return Ok(());
        }
        let end = self.out.len();
        let mut fitting = Vec::new();
        for &rival in others.iter().filter(|other| chosen.has_rival(**other)) {
            match self.branch(rival, node, context) {
                Ok(()) => fitting.push(rival.type_id),
                Err(error) if error.is_final() => return Err(error),
                Err(_) => self.spend(STEPS_PER_ERROR)?,
            }
            self.out.truncate(end);
        }
        if fitting.is_empty() {
            return Ok(());
        }
        fitting.insert(0, chosen.type_id);
        let branches = self.describe(&fitting);
        let first = self.types[chosen.type_id].kind.label().to_owned();
        Err(EncodeErrorKind::AmbiguousBranch { branches, first }.into())
    }

    fn describe(&self, branches: &[TypeId]) -> String {
        const LABELS_MAX: usize = 8;
        let labels = branches
            .iter()
            .take(LABELS_MAX)
            .map(|&id| self.types[id].kind.label());
        let more = if branches.len() > LABELS_MAX {
            ", ..."
        } else {
            ""
        };
        format!("one of [{}{more}]", labels.collect::<Vec<_>>().join(", "))
    }
}

impl Context {
    fn deeper(self) -> Result<Self, EncodeError> {
        if self.depth == AVRO_VALUE_DEPTH_MAX {
            return Err(EncodeErrorKind::TooDeep.into());
        }
        let depth = self.depth + 1;
        Ok(Self { depth, ..self })
    }
}

fn mismatch(expected: String, node: &Node<'_>) -> EncodeError {
    let found = excerpt(node.text);
    EncodeErrorKind::Mismatch { expected, found }.into()
}
