//! Validates values with the targets of references.
//!
//! If the library followed references itself, it could validate a value with the same schema many times, and the
//! number would double with every level of nesting. Here each target is compiled once, and validates each array and
//! each object once. The cost is therefore at most the number of values in the schema times the number of values in
//! the payload.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};

use jsonschema::{Keyword, ValidationError, Validator};
use serde_json::Value;

/// Maximum stack size for a validation, in bytes. Threads have 2 MiB.
const STACK_BYTES_MAX: usize = 1 << 20;

/// The compiled targets of one schema.
#[derive(Default)]
pub(crate) struct Targets(OnceLock<Vec<CompiledTarget>>);

pub(crate) struct CompiledTarget {
    /// The message for a value that the target does not accept.
    pub(crate) refusal: String,
    pub(crate) validator: Validator,
}

impl Targets {
    /// Sets the targets. They refer to one another through this object.
    pub(crate) fn fill(&self, targets: Vec<CompiledTarget>) {
        let filled = self.0.set(targets);
        assert!(filled.is_ok(), "invariant: targets are compiled once");
    }

    fn get(&self, number: usize) -> Option<&CompiledTarget> {
        self.0.get()?.get(number)
    }

    /// The target with this message.
    pub(crate) fn refusing(&self, refusal: &str) -> Option<&CompiledTarget> {
        let mut targets = self.0.get()?.iter();
        targets.find(|target| target.refusal == refusal)
    }
}

/// The keyword that represents a target.
pub(crate) struct Link {
    pub(crate) targets: Weak<Targets>,
    pub(crate) number: usize,
}

impl Link {
    fn accepts(&self, targets: &Targets, value: &Value) -> bool {
        let target = targets
            .get(self.number)
            .expect("invariant: links refer to existing targets");
        judge_once(&target.validator, value)
    }

    fn targets(&self) -> Arc<Targets> {
        let targets = self.targets.upgrade();
        targets.expect("invariant: a schema outlives its validation")
    }
}

impl<'i> Keyword<'i> for Link {
    fn validate(&self, instance: &'i Value) -> Result<(), ValidationError<'i>> {
        let targets = self.targets();
        if self.accepts(&targets, instance) {
            return Ok(());
        }
        let refusal = targets.get(self.number).map(|target| &*target.refusal);
        Err(ValidationError::custom(refusal.unwrap_or_default()))
    }

    fn is_valid(&self, instance: &'i Value) -> bool {
        self.accepts(&self.targets(), instance)
    }
}

thread_local! {
    static RUN: RefCell<Option<Run>> = const { RefCell::new(None) };
}

/// The state of one validation.
struct Run {
    /// Whether a target accepts an array or object, by their addresses. Both do not move during the validation.
    /// Only strings are created in the meantime, for the names of properties.
    judged: HashMap<(usize, usize), bool>,
    stack_start: usize,
    is_too_deep: bool,
}

/// The nesting of the payload is too deep to validate it completely.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TooDeep;

/// Runs a validation. The values must not move in the meantime.
pub(crate) fn run<T>(validate: impl FnOnce() -> T) -> Result<T, TooDeep> {
    let run = Run {
        judged: HashMap::new(),
        stack_start: stack_place(),
        is_too_deep: false,
    };
    let around = RUN.replace(Some(run));
    let result = validate();
    let run = RUN.replace(around);
    match run {
        Some(run) if run.is_too_deep => Err(TooDeep),
        _ => Ok(result),
    }
}

fn judge_once(validator: &Validator, value: &Value) -> bool {
    let is_nested = value.is_array() || value.is_object();
    let key = (
        std::ptr::from_ref(validator).addr(),
        std::ptr::from_ref(value).addr(),
    );
    let known = RUN.with_borrow_mut(|run| {
        let run = run.as_mut()?;
        run.is_too_deep |= run.stack_start.abs_diff(stack_place()) > STACK_BYTES_MAX;
        if run.is_too_deep {
            // This result is ignored.
            return Some(false);
        }
        is_nested.then(|| run.judged.get(&key).copied())?
    });
    if let Some(known) = known {
        return known;
    }
    let is_valid = validator.is_valid(value);
    if is_nested {
        RUN.with_borrow_mut(|run| {
            run.as_mut().map(|run| run.judged.insert(key, is_valid));
        });
    }
    is_valid
}

/// The approximate current position of the stack.
#[inline(never)]
fn stack_place() -> usize {
    let here = 0_u8;
    std::ptr::from_ref(std::hint::black_box(&here)).addr()
}
