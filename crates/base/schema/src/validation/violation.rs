//! The violations of a schema by a payload.

use std::collections::{HashSet, VecDeque};
use std::fmt;

use jsonschema::error::ValidationErrorKind;
use jsonschema::{ValidationError, Validator};
use serde_json::Value;

use crate::bounded_text::bounded;
use crate::document::TARGET;
use crate::pointer::DisplayPointer;
use crate::validation::targets::Targets;

/// A violation of one rule of the schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// JSON pointer to the value in the payload; empty for the whole payload.
    pub pointer: String,
    /// The keyword of the rule, `json` if the payload is not valid JSON, `cost` if it is too expensive to validate, or
    /// `schema` if it is too expensive to find the rule, or if the schema cannot be used.
    pub keyword: String,
    /// A description in one line of limited length.
    pub message: String,
}

/// The violations of a payload, at most `VIOLATIONS_MAX`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violations(pub Vec<Violation>);

impl Violations {
    /// The refusal of any payload by a schema that the registry stores, but nodes cannot work with.
    pub fn of_unusable_schema(reason: impl fmt::Display) -> Self {
        Self(vec![Violation {
            pointer: String::new(),
            keyword: "schema".to_owned(),
            message: format!("nodes cannot check records with this schema: {reason}"),
        }])
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {}: {}",
            DisplayPointer(&self.pointer),
            self.keyword,
            self.message
        )
    }
}

impl fmt::Display for Violations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_list(f, &self.0)
    }
}

impl std::error::Error for Violations {}

/// Writes all items on one line.
pub(crate) fn write_list(f: &mut fmt::Formatter<'_>, items: &[impl fmt::Display]) -> fmt::Result {
    for (index, item) in items.iter().enumerate() {
        let separator = if index == 0 { "" } else { "; " };
        write!(f, "{separator}{item}")?;
    }
    Ok(())
}

/// The violations of a value that `validator` refuses, at most `max`.
pub(crate) fn list(
    validator: &Validator,
    targets: &Targets,
    value: &Value,
    max: usize,
) -> Vec<Violation> {
    let mut list = List {
        targets,
        judged: HashSet::new(),
        waiting: VecDeque::new(),
        violations: Vec::new(),
    };
    list.waiting.push_back((validator, value, String::new()));
    while list.violations.len() < max
        && let Some((validator, value, at)) = list.waiting.pop_front()
    {
        // Several references can have the same target.
        if !list.judged.insert((validator, value)) {
            continue;
        }
        if max == 1 {
            let first = validator.validate(value).err();
            first.iter().for_each(|error| list.add(error, value, &at));
        } else {
            let errors = validator.iter_errors(value);
            errors.for_each(|error| list.add(&error, value, &at));
        }
    }
    list.violations.truncate(max);
    list.violations
}

struct List<'a> {
    targets: &'a Targets,
    judged: HashSet<(*const Validator, *const Value)>,
    /// Values that a target refuses, with their positions. The target determines the details.
    waiting: VecDeque<(&'a Validator, &'a Value, String)>,
    violations: Vec<Violation>,
}

impl<'a> List<'a> {
    /// Adds violations within the value at `at`.
    fn add(&mut self, error: &ValidationError<'_>, value: &'a Value, at: &str) {
        let inside = error.instance_path().as_str();
        let pointer = format!("{at}{inside}");
        let keyword = match error.kind() {
            ValidationErrorKind::Custom { keyword, message } if keyword == TARGET => {
                if let Some(target) = self.targets.refusing(message)
                    && let Some(value) = value.pointer(inside)
                {
                    let refused = (&target.validator, value, pointer);
                    return self.waiting.push_back(refused);
                }
                "$ref"
            }
            // A property or item that the schema forbids has no keyword of its own.
            ValidationErrorKind::FalseSchema => "false",
            kind => kind.keyword(),
        };
        self.violations.push(Violation {
            pointer,
            keyword: keyword.to_owned(),
            message: bounded(error),
        });
    }
}
