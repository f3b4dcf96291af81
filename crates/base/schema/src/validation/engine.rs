//! Compiles schemas. Nothing is downloaded, and regular expressions run in linear time.

use std::sync::Arc;

use jsonschema::{PatternOptions, ValidationOptions, Validator};
use serde_json::Value;

use crate::document::{Document, TARGET};
use crate::draft::Draft;
use crate::limits::SCHEMA_PATTERN_PROGRAM_BYTES_MAX;
use crate::pointer::DisplayPointer;
use crate::validation::targets::{CompiledTarget, Link, Targets};
use crate::validation::unique_items;

/// Maximum memory of a running regular expression in bytes. Most of them use little of it. If the memory is too
/// small, states are computed again: with 256 KiB, `[a-z]{1,990}` takes a minute per megabyte.
const PATTERN_CACHE_BYTES_MAX: usize = 4 << 20;

/// Compiles all targets of references.
pub(crate) fn compile_targets(document: &Document) -> Result<Arc<Targets>, String> {
    let targets = Arc::new(Targets::default());
    let compiled = document.targets.iter().map(|target| {
        let validator = compile(&target.schema, document.draft, &targets)?;
        let refusal = format!(
            "it does not match the schema at {}",
            DisplayPointer(&target.at)
        );
        Ok(CompiledTarget { refusal, validator })
    });
    targets.fill(compiled.collect::<Result<_, String>>()?);
    Ok(targets)
}

/// Compiles a reduced schema, or a part of it, with the given targets.
pub(crate) fn compile(
    reduced: &Value,
    draft: Draft,
    targets: &Arc<Targets>,
) -> Result<Validator, String> {
    let targets = Arc::downgrade(targets);
    let options = options(SCHEMA_PATTERN_PROGRAM_BYTES_MAX).with_draft(draft.engine());
    options
        .with_keyword("uniqueItems", unique_items::compile)
        .with_keyword(TARGET, move |_, number, _| {
            let number = number
                .as_u64()
                .and_then(|number| usize::try_from(number).ok());
            Ok(Box::new(Link {
                targets: targets.clone(),
                number: number.expect("invariant: targets have numbers"),
            }))
        })
        .build(reduced)
        .map_err(|error| error.to_string())
}

/// Whether `pattern` compiles to a program of at most `program_bytes_max`.
pub(crate) fn pattern_compiles(pattern: &str, program_bytes_max: usize) -> bool {
    let schema = serde_json::json!({ "pattern": pattern });
    options(program_bytes_max).build(&schema).is_ok()
}

/// A reduced schema contains `format` only if it must be checked.
fn options(program_bytes_max: usize) -> ValidationOptions<'static> {
    let patterns = PatternOptions::regex()
        .size_limit(program_bytes_max)
        .dfa_size_limit(PATTERN_CACHE_BYTES_MAX);
    jsonschema::options()
        .offline()
        .should_validate_formats(true)
        .with_pattern_options(patterns)
}
