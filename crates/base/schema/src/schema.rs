//! A schema that is parsed within limits, compiled once, and used to validate payloads.

use std::fmt;
use std::sync::Arc;

use flotilla_json::{DuplicateKey, find_duplicate};
use serde_json::{Map, Value};

use crate::bounded_text::bounded;
use crate::document::{Document, TARGET};
use crate::draft::Draft;
use crate::limits::{
    SCHEMA_BYTES_MAX, SCHEMA_DEPTH_MAX, SCHEMA_NODES_MAX, SCHEMA_PROGRAMS_BYTES_MAX,
    SCHEMA_VALIDATION_STEPS_MAX, SUBJECT_SCHEMA_BYTES_MAX, VIOLATIONS_MAX,
};
use crate::pointer::join;
use crate::references::{DOCUMENTS, Scope};
use crate::relaxation::Strictness;
use crate::validation::cost::Rates;
use crate::validation::targets::{Targets, TooDeep};
use crate::validation::{engine, targets, violation};
use crate::{
    SchemaError, Violation, Violations, Warning, bundle, meta_schema, reach, reduction, relaxation,
    unused,
};

/// Maximum size of a payload, in bytes, for which all violations are reported. The library stores every violation,
/// so for larger payloads only the first one is requested.
const LISTED_PAYLOAD_BYTES_MAX: usize = 64 << 10;

/// Maximum number of steps of a validation for which all violations are reported, for the same reason.
const LISTED_STEPS_MAX: u64 = 250_000;
/// Maximum number of values that may be copied to report a violation.
const COPIES_MAX: u64 = 1_000_000;
/// The steps are not counted if the size of the payload times the weight of the schema is below this.
const UNCOUNTED_MAX: usize = 16 << 20;
/// Each target compiles its own regular expressions, so a schema can have copies of this many times their limit.
const PROGRAM_COPIES_MAX: usize = 8;

/// Approximate size of a JSON value in the text of a schema, in bytes.
const REFERRED_NODE_BYTES: usize = 8;
/// Approximate memory for a JSON value of a schema, with its validator, in bytes.
const COMPILED_NODE_BYTES: usize = 400;

/// A validated and compiled JSON Schema.
pub struct Schema {
    text: String,
    /// The size of the texts of the referenced schemas.
    references_bytes: usize,
    document: Document,
    targets: Arc<Targets>,
    /// Or why the schema can only be compared.
    validator: Result<jsonschema::Validator, SchemaError>,
    rates: Rates,
    strictness: Strictness,
}

impl Schema {
    /// Parses a schema. Cheap limits are checked before expensive operations.
    pub fn parse(text: &str) -> Result<Self, SchemaError> {
        let value = parse_document(text, &mut 0, Strictness::Strict)?;
        let draft = Draft::of(&value).map_err(SchemaError::unknown_draft)?;
        Self::compile(text, &value, draft, Scope::Schema, Strictness::Strict)
    }

    /// Parses a schema of the registry. `references` has the name and the text of each schema that it refers to, directly or
    /// not. Without `$schema`, the draft is that of the references, or 7.
    ///
    /// This accepts more than [`parse`](Self::parse), and the result may have a [`limitation`](Self::limitation).
    pub fn parse_with(text: &str, references: &[(&str, &str)]) -> Result<Self, SchemaError> {
        Self::parse_bundle(text, references, Strictness::Strict)
            .or_else(|_| Self::parse_bundle(text, references, Strictness::Relaxed))
    }

    fn parse_bundle(
        text: &str,
        references: &[(&str, &str)],
        strictness: Strictness,
    ) -> Result<Self, SchemaError> {
        let mut nodes = 0;
        let root = parse_document(text, &mut nodes, strictness)?;
        let mut documents = Map::new();
        for (name, text) in references {
            let document =
                parse_document(text, &mut nodes, strictness).map_err(|error| match error {
                    SchemaError::TooManyNodes => error,
                    _ => SchemaError::InReference {
                        name: bounded(name),
                        error: Box::new(error),
                    },
                })?;
            documents.insert((*name).to_owned(), document);
        }
        let (mut value, draft) = bundle::join_documents(root, documents)?;
        if strictness == Strictness::Relaxed
            && let Some(Value::Object(documents)) = value.get_mut(DOCUMENTS)
        {
            for document in documents.values_mut() {
                relaxation::adopt_draft(document, draft);
            }
        }
        let mut schema = Self::compile(text, &value, draft, Scope::Bundle, strictness)?;
        schema.references_bytes = references.iter().map(|(_, text)| text.len()).sum();
        Ok(schema)
    }

    fn compile(
        text: &str,
        value: &Value,
        draft: Draft,
        scope: Scope,
        strictness: Strictness,
    ) -> Result<Self, SchemaError> {
        let mut document = reduction::reduce(value, draft, scope, strictness)?;
        meta_schema::check(value, draft, "", strictness)?;
        document.referred_nodes = reach::check(&document)?;
        let document = document.without_trivial_links();
        let rates = Rates::of(&document);
        if rates.programs_bytes > PROGRAM_COPIES_MAX * SCHEMA_PROGRAMS_BYTES_MAX {
            let pointer = String::new();
            return Err(SchemaError::PatternsTooLarge { pointer });
        }
        let refuse = |message| SchemaError::NotASchema {
            pointer: String::new(),
            message: bounded(message),
        };
        let (targets, validator) = match &document.unsupported_pattern {
            Some(error) => (Arc::default(), Err(error.clone())),
            None => {
                let targets = engine::compile_targets(&document).map_err(refuse)?;
                let validator = engine::compile(&document.root, draft, &targets).map_err(refuse)?;
                (targets, Ok(validator))
            }
        };
        Ok(Self {
            text: text.to_owned(),
            references_bytes: 0,
            document,
            targets,
            validator,
            rates,
            strictness,
        })
    }

    /// Why the schema can be compared with others, but refuses every payload.
    pub fn limitation(&self) -> Option<&SchemaError> {
        self.validator.as_ref().err()
    }

    /// Whether nodes that support only format level 3 cannot parse the schema.
    pub fn needs_format_level_4(&self) -> bool {
        self.strictness == Strictness::Relaxed
    }

    /// Validates a payload, which must be one JSON value. Returns up to `VIOLATIONS_MAX` violations for a small
    /// payload, and only the first one for a large payload.
    ///
    /// This can take seconds, unless the size of the payload times [`weight`](Self::weight) is small.
    pub fn validate(&self, payload: &[u8]) -> Result<(), Violations> {
        let refuse = |keyword: &str, message: String| {
            Violations(vec![Violation {
                pointer: String::new(),
                keyword: keyword.to_owned(),
                message,
            }])
        };
        let validator = self
            .validator
            .as_ref()
            .map_err(Violations::of_unusable_schema)?;
        let value: Value =
            serde_json::from_slice(payload).map_err(|error| refuse("json", bounded(error)))?;
        let is_counted = payload.len().saturating_mul(self.weight()) > UNCOUNTED_MAX;
        let cost = is_counted.then(|| self.rates.cost(&value));
        if cost.is_some_and(|cost| cost.steps > SCHEMA_VALIDATION_STEPS_MAX) {
            let message = format!(
                "the validation needs more than {SCHEMA_VALIDATION_STEPS_MAX} steps, which is the limit: send smaller \
                 records, or simplify the schema"
            );
            return Err(refuse("cost", message));
        }
        let violations = targets::run(|| {
            if validator.is_valid(&value) {
                return Vec::new();
            }
            let cost = cost.unwrap_or_else(|| self.rates.cost(&value));
            if cost.copies > COPIES_MAX {
                let message = "the payload is too large to say where it differs: try a part of it";
                return refuse("schema", message.to_owned()).0;
            }
            let is_listed =
                payload.len() <= LISTED_PAYLOAD_BYTES_MAX && cost.steps <= LISTED_STEPS_MAX;
            let violations_max = if is_listed { VIOLATIONS_MAX } else { 1 };
            violation::list(validator, &self.targets, &value, violations_max)
        });
        match violations {
            Ok(violations) if violations.is_empty() => Ok(()),
            Ok(violations) => Err(Violations(violations)),
            Err(TooDeep) => Err(refuse(
                "$ref",
                "the payload is nested too deeply to validate it with this schema".to_owned(),
            )),
        }
    }

    /// Additional checks for schemas that are not stored yet: no object may have a duplicate key. Stored schemas
    /// with duplicate keys remain valid.
    pub fn check_new(&self) -> Result<(), SchemaError> {
        let Some(DuplicateKey { path, line, .. }) = find_duplicate(&self.text) else {
            return Ok(());
        };
        let pointer = path.iter().fold(String::new(), |at, step| join(&at, step));
        Err(SchemaError::DuplicateKey { pointer, line })
    }

    /// Parts of the schema that have no effect, probably by mistake.
    pub fn warnings(&self) -> Vec<Warning> {
        let value = parse_json(&self.text);
        value.map_or_else(|_| Vec::new(), |value| unused::find(&value, &self.document))
    }

    /// The original text of the schema.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether nodes of the first release can read the schema and validate in the same way. They support neither
    /// references, nor drafts 4 and 6, nor format checks.
    pub const fn is_read_at_first(&self) -> bool {
        self.document.is_read_at_first
    }

    /// Whether the schema contains references.
    pub const fn has_references(&self) -> bool {
        self.document.has_references
    }

    /// The maximum cost of validating a value, expressed as the size in bytes of a schema without references.
    pub const fn weight(&self) -> usize {
        let bytes = self.text.len() + self.references_bytes;
        let nodes = bytes + REFERRED_NODE_BYTES * self.document.referred_nodes;
        nodes.saturating_add(self.rates.pattern_steps)
    }

    /// An estimate of the memory of the compiled schema.
    pub fn memory_bytes(&self) -> usize {
        let nodes = COMPILED_NODE_BYTES * self.document.nodes();
        self.text.len() + self.references_bytes + nodes + self.rates.programs_bytes
    }

    /// Whether both are the same JSON value, regardless of whitespace and the order of keys.
    pub fn same_as(&self, other: &Self) -> bool {
        self.text == other.text
            || matches!((parse_json(&self.text), parse_json(&other.text)), (Ok(own), Ok(others)) if own == others)
    }

    /// The parts of the schema that affect validation.
    pub(crate) const fn document(&self) -> &Document {
        &self.document
    }

    pub(crate) const fn targets(&self) -> &Arc<Targets> {
        &self.targets
    }
}

impl fmt::Debug for Schema {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Schema").field(&self.text).finish()
    }
}

/// Parses one document within the limits of size. Its values are added to `nodes`.
fn parse_document(
    text: &str,
    nodes: &mut usize,
    strictness: Strictness,
) -> Result<Value, SchemaError> {
    let text_bytes_max = match strictness {
        Strictness::Strict => SCHEMA_BYTES_MAX,
        Strictness::Relaxed => SUBJECT_SCHEMA_BYTES_MAX,
    };
    if text.len() > text_bytes_max {
        return Err(SchemaError::TooLarge { bytes: text.len() });
    }
    let mut value = parse_json(text)?;
    if strictness == Strictness::Relaxed {
        relaxation::remove_ineffective(&mut value);
        let bytes = value.to_string().len();
        if bytes > SCHEMA_BYTES_MAX {
            return Err(SchemaError::TooLarge { bytes });
        }
    }
    check_size(&value, "", 0, nodes)?;
    if !value.is_object() && !value.is_boolean() {
        return Err(SchemaError::NotASchema {
            pointer: String::new(),
            message: "a schema is an object, or true or false".to_owned(),
        });
    }
    Ok(value)
}

fn parse_json(text: &str) -> Result<Value, SchemaError> {
    serde_json::from_str(text).map_err(|error| {
        let message = error.to_string();
        // The parser has its own limit, far greater than ours, to protect the stack.
        if message.starts_with("recursion limit exceeded") {
            return SchemaError::TooDeep {
                pointer: String::new(),
            };
        }
        let place = message.rfind(" at line ").unwrap_or(message.len());
        SchemaError::NotJson {
            message: message[..place].to_owned(),
            line: error.line(),
            column: error.column(),
        }
    })
}

fn check_size(value: &Value, at: &str, depth: usize, nodes: &mut usize) -> Result<(), SchemaError> {
    *nodes += 1;
    if *nodes > SCHEMA_NODES_MAX {
        return Err(SchemaError::TooManyNodes);
    }
    let is_nested = value.is_array() || value.is_object();
    if is_nested && depth == SCHEMA_DEPTH_MAX {
        let pointer = at.to_owned();
        return Err(SchemaError::TooDeep { pointer });
    }
    match value {
        Value::Array(items) => {
            let mut items = items.iter().enumerate();
            items.try_for_each(|(index, item)| check_size(item, &join(at, index), depth + 1, nodes))
        }
        Value::Object(members) => {
            let mut members = members.iter();
            members.try_for_each(|(key, member)| {
                let at = join(at, key);
                if key == TARGET {
                    let message = "this key cannot be used".to_owned();
                    return Err(SchemaError::NotASchema {
                        pointer: at,
                        message,
                    });
                }
                check_size(member, &at, depth + 1, nodes)
            })
        }
        _ => Ok(()),
    }
}
