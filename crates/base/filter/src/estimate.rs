//! Refuses an expression that is expensive whatever the message is.
//!
//! The estimate assumes that no loop ends early, and that each property of the message is one small value. It gives the author
//! an early error. It is no bound: the budget of each evaluation is.

use cel::common::ast::operators::{ADD, CONDITIONAL, INDEX};
use cel::common::ast::{CallExpr, EntryExpr, Expr, IdedExpr};

use crate::budget::size;
use crate::check::Finding;
use crate::limits::FILTER_FIXED_STEPS_MAX;

#[derive(Clone, Copy)]
struct Estimate {
    /// To compute the value.
    steps: u64,
    /// To copy the value.
    size: u64,
    /// Number of elements.
    length: u64,
    /// Of the largest element.
    element_size: u64,
}

pub(crate) fn check_cost(expression: &IdedExpr) -> Result<(), Finding> {
    estimate(expression, 1).map(drop)
}

/// `variable_size` is the size of the element of the innermost loop. No sum overflows, because each part is within the limit.
fn estimate(part: &IdedExpr, variable_size: u64) -> Result<Estimate, Finding> {
    let all = |parts: &mut dyn Iterator<Item = &IdedExpr>| {
        let estimates = parts.map(|part| estimate(part, variable_size));
        estimates.collect::<Result<Vec<_>, _>>()
    };
    let whole = match &part.expr {
        Expr::Literal(literal) => Estimate::single(1, size(literal.to_val().as_ref())),
        // The result of the elements so far begins with @.
        Expr::Ident(name) if !name.starts_with('@') => Estimate::single(1, variable_size),
        Expr::Ident(_) | Expr::Struct(_) | Expr::Unspecified => Estimate::single(1, 1),
        Expr::Select(select) => {
            let operand = estimate(&select.operand, variable_size)?;
            Estimate::single(1 + operand.steps, operand.element_size)
        }
        Expr::Call(call) => {
            let mut operands = call.target.as_deref().into_iter().chain(&call.args);
            Estimate::of_call(call, &all(&mut operands)?)
        }
        Expr::List(list) => {
            Estimate::of_collection(list.elements.len(), &all(&mut list.elements.iter())?)
        }
        Expr::Map(map) => {
            let mut parts = map.entries.iter().flat_map(|entry| match &entry.expr {
                EntryExpr::MapEntry(entry) => vec![&entry.key, &entry.value],
                EntryExpr::StructField(field) => vec![&field.value],
            });
            Estimate::of_collection(map.entries.len(), &all(&mut parts)?)
        }
        Expr::Comprehension(list) => {
            let range = estimate(&list.iter_range, variable_size)?;
            let step = estimate(&list.loop_step, range.element_size)?;
            Estimate::single(range.steps + range.length * (1 + step.steps), 1)
        }
    };
    if whole.steps > FILTER_FIXED_STEPS_MAX {
        let reason = format!(
            "the expression is too expensive: it can take more than {FILTER_FIXED_STEPS_MAX} steps for each message; \
             use shorter lists, or fewer levels of all, exists and exists_one"
        );
        return Err((part.id, reason));
    }
    Ok(whole)
}

impl Estimate {
    /// A value whose elements are not known.
    fn single(steps: u64, size: u64) -> Self {
        Self {
            steps,
            size,
            length: 1,
            element_size: size,
        }
    }

    fn of_collection(length: usize, parts: &[Self]) -> Self {
        let size = 1 + parts.iter().map(|part| part.size).sum::<u64>();
        Self {
            steps: size + parts.iter().map(|part| part.steps).sum::<u64>(),
            size,
            length: length as u64,
            element_size: parts.iter().map(|part| part.size).max().unwrap_or(1),
        }
    }

    fn of_call(call: &CallExpr, operands: &[Self]) -> Self {
        let steps = 1 + operands.iter().map(|operand| operand.steps).sum::<u64>();
        match (call.func_name.as_str(), operands) {
            (ADD, [left, right]) => Self {
                steps: steps + left.size + right.size,
                size: left.size + right.size,
                length: left.length + right.length,
                element_size: left.element_size.max(right.element_size),
            },
            (CONDITIONAL, [_, left, right]) => Self {
                steps,
                size: left.size.max(right.size),
                length: left.length.max(right.length),
                element_size: left.element_size.max(right.element_size),
            },
            (INDEX, [container, _]) => Self::single(steps, container.element_size),
            _ => Self::single(steps, 1),
        }
    }
}
