//! Limits the size of the regular expressions in a schema, because they run on every payload.

use std::collections::BTreeMap;

use flotilla_regex_cost::{Case, Estimate, has_unmatched_bracket};
use regex::RegexBuilder;

use crate::SchemaError;
use crate::bounded_text::bounded;
use crate::limits::{
    SCHEMA_PATTERN_BYTES_MAX, SCHEMA_PATTERN_PROGRAM_BYTES_MAX, SCHEMA_PATTERNS_MAX,
    SCHEMA_PROGRAMS_BYTES_MAX,
};
use crate::relaxation::Strictness;
use crate::validation::engine;

/// The smallest size limit that is tried, in bytes.
const SMALLEST_PROGRAM_BYTES: usize = 4 << 10;

/// The total size of the regular expressions of one schema so far.
#[derive(Default)]
pub(crate) struct Patterns {
    /// With the size of each.
    seen: BTreeMap<String, usize>,
    programs_bytes: usize,
    /// What `(?i)` costs in addition.
    folding_bytes: u64,
    /// Whether a schema may have expressions that cannot run. It can then be compared, but cannot validate.
    is_tolerant: bool,
    /// Why the first such expression cannot run. Those after it are not compiled.
    unsupported: Option<SchemaError>,
}

impl Patterns {
    pub(crate) fn new(strictness: Strictness) -> Self {
        Self {
            is_tolerant: strictness == Strictness::Relaxed,
            ..Self::default()
        }
    }

    /// Counts the regular expression at `pointer`, or returns an error if the schema cannot have it.
    pub(crate) fn admit(&mut self, pattern: &str, pointer: &str) -> Result<(), SchemaError> {
        if self.unsupported.is_some() {
            return Ok(());
        }
        let Err(error) = self.count(pattern, pointer) else {
            return Ok(());
        };
        let is_invalid =
            matches!(error, SchemaError::PatternRefused { .. }) && has_unmatched_bracket(pattern);
        if is_invalid || !self.is_tolerant {
            return Err(error);
        }
        self.unsupported = Some(error);
        Ok(())
    }

    /// The compiled size of each expression that can run, and why another one cannot.
    pub(crate) fn finish(self) -> (BTreeMap<String, usize>, Option<SchemaError>) {
        (self.seen, self.unsupported)
    }

    fn count(&mut self, pattern: &str, pointer: &str) -> Result<(), SchemaError> {
        let pointer = pointer.to_owned();
        if pattern.len() > SCHEMA_PATTERN_BYTES_MAX {
            return Err(SchemaError::PatternTooLong { pointer });
        }
        if self.seen.contains_key(pattern) {
            return Ok(());
        }
        if self.seen.len() == SCHEMA_PATTERNS_MAX {
            return Err(SchemaError::TooManyPatterns { pointer });
        }
        // Only ECMA 262 has `\c`. The library reports other errors.
        let comparable = pattern.replace("\\c", "\\\\c");
        let estimate = Estimate::of(&comparable, Case::Sensitive);
        self.folding_bytes += estimate.map_or(0, |estimate| estimate.folding_bytes());
        if self.folding_bytes > 4 * SCHEMA_PROGRAMS_BYTES_MAX as u64 {
            return Err(SchemaError::PatternsTooLarge { pointer });
        }
        let Some(bytes) = program_bytes(pattern) else {
            let message = error_message(pattern);
            return Err(SchemaError::PatternRefused { pointer, message });
        };
        self.programs_bytes += bytes;
        if self.programs_bytes > SCHEMA_PROGRAMS_BYTES_MAX {
            return Err(SchemaError::PatternsTooLarge { pointer });
        }
        self.seen.insert(pattern.to_owned(), bytes);
        Ok(())
    }
}

/// The smallest size limit with which `pattern` compiles. The library does not report the size, so the limits are
/// tried.
fn program_bytes(pattern: &str) -> Option<usize> {
    let bounds = std::iter::successors(Some(SMALLEST_PROGRAM_BYTES), |bytes| Some(bytes * 4));
    bounds
        .take_while(|bytes| *bytes <= SCHEMA_PATTERN_PROGRAM_BYTES_MAX)
        .find(|bytes| engine::pattern_compiles(pattern, *bytes))
}

/// Describes why `pattern` does not compile.
fn error_message(pattern: &str) -> String {
    let compiled = RegexBuilder::new(pattern)
        .size_limit(SCHEMA_PATTERN_PROGRAM_BYTES_MAX)
        .build();
    match compiled {
        Err(regex::Error::CompiledTooBig(_)) => format!(
            "it compiles to more than {SCHEMA_PATTERN_PROGRAM_BYTES_MAX} bytes: \
             use smaller counts in {{}} and fewer classes"
        ),
        Err(error) => {
            let text = error.to_string();
            let last = text.lines().last().unwrap_or_default();
            let reason = last.strip_prefix("error: ").unwrap_or(last);
            format!(
                "{}; look-around and back-references are not supported, because it must run in linear time",
                bounded(reason)
            )
        }
        Ok(_) => "it is not a valid ECMA 262 regular expression".to_owned(),
    }
}
