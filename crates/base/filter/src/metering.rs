//! Makes an expression pay for its evaluation.
//!
//! The library has no limit on the cost of an evaluation. So operands and the conditions of loops are wrapped in calls of a
//! function that charges the budget and returns its argument. An operation is paid for before it runs. When the budget is
//! exceeded, each of these calls fails, which ends all loops.

use std::collections::BTreeMap;
use std::mem::take;
use std::sync::{Arc, Mutex, PoisonError};

use cel::common::ast::operators::{
    ADD, CONDITIONAL, IN, INDEX, LOGICAL_AND, LOGICAL_NOT, LOGICAL_OR, NOT_STRICTLY_FALSE,
};
use cel::common::ast::{CallExpr, EntryExpr, Expr, IdedExpr, LiteralValue};
use cel::common::types::{CelList, CelMap, CelString, CelUInt};
use cel::common::value::{CowVal, Val};
use cel::{Context, ExecutionError, FunctionContext, Value};

use crate::OverBudget;
use crate::budget::{Budget, size, text_size};
use crate::comparison::{Expectation, WrongKind};

/// How the errors of the library name the operator that reads a field.
const FIELD_SELECTION: &str = "overload for '_._'";
/// The function that charges the budget. Users cannot write this name. Its arguments are the index of a [`Meter`], and a value.
const METER: &str = "@meter";

type Function = Box<
    dyn for<'a, 'b> Fn(&mut FunctionContext<'a, 'b>) -> Result<CowVal<'a, 'b>, ExecutionError>
        + Send
        + Sync,
>;

/// An expression that cannot be evaluated without a budget.
pub(crate) struct MeteredExpression {
    expression: IdedExpr,
    meters: Arc<[Meter]>,
}

/// What one call of [`METER`] does with its value.
struct Meter {
    charge: Option<Charge>,
    expectation: Option<Expectation>,
}

/// Collects the meters of an expression.
struct Metering {
    meters: Vec<Meter>,
    expectations: BTreeMap<u64, Expectation>,
}

/// What a comparison with a constant of another type is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparing {
    /// An error.
    Strictly,
    /// What CEL defines.
    Leniently,
}

struct Account {
    budget: Budget,
    /// The first one.
    wrong_kind: Option<WrongKind>,
}

/// What is about to happen to a value. `depth` is the number of enclosing loops.
#[derive(Clone, Copy)]
enum Charge {
    /// All of it is read.
    Read,
    /// It is searched. That takes one step for a map.
    Search,
    /// Its size is taken. That takes one step, except for a string.
    Measure,
    /// It becomes part of a new value.
    Copy { depth: usize },
    /// A loop copies its elements, one at a time.
    Range { depth: usize },
    /// It decides whether a loop goes on. Each iteration takes `steps`, in addition to its own charges.
    Iteration { depth: usize, steps: u64 },
}

impl MeteredExpression {
    pub(crate) fn new(mut expression: IdedExpr, expectations: BTreeMap<u64, Expectation>) -> Self {
        let mut metering = Metering {
            meters: Vec::new(),
            expectations,
        };
        insert_charges(&mut expression, 0, &mut metering);
        let meters = metering.meters.into();
        Self { expression, meters }
    }

    /// The result of the expression, or why it has none.
    pub(crate) fn evaluate(
        &self,
        mut context: Context<'_, '_>,
        budget: Budget,
        comparing: Comparing,
    ) -> Result<Result<bool, EvaluationError>, OverBudget> {
        let wrong_kind = None;
        let account = Arc::new(Mutex::new(Account { budget, wrong_kind }));
        let meter = meter(Arc::clone(&self.meters), Arc::clone(&account), comparing);
        context
            .add_function(METER, meter)
            .expect("invariant: the library has no function with this name");
        let result = Value::resolve(&self.expression, &context);
        let mut account = account.lock().unwrap_or_else(PoisonError::into_inner);
        account.budget.check()?;
        Ok(match (result, account.wrong_kind.take()) {
            (Ok(Value::Bool(is_true)), _) => Ok(is_true),
            (_, Some(wrong_kind)) => Err(EvaluationError::WrongKind(wrong_kind)),
            (Ok(_), None) => Err(EvaluationError::NotBoolean),
            (Err(error), None) if error.to_string().contains(FIELD_SELECTION) => {
                Err(EvaluationError::NoObject)
            }
            (Err(error), None) => Err(EvaluationError::Failed(Box::new(error))),
        })
    }
}

/// Why an expression is neither true nor false for a message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EvaluationError {
    #[error("the result is neither true nor false")]
    NotBoolean,
    #[error(transparent)]
    WrongKind(WrongKind),
    #[error(
        "the result depends on a large value that the update has not changed, and that its event lacks: give the table REPLICA \
         IDENTITY FULL"
    )]
    Unchanged,
    #[error(
        "the filter reads a field of null, or of another value that is no object: test that value with != null"
    )]
    NoObject,
    #[error(transparent)]
    Failed(Box<ExecutionError>),
}

impl Charge {
    fn apply(self, value: &dyn Val, budget: &mut Budget) {
        match self {
            Self::Search if value.downcast_ref::<CelMap<'_>>().is_some() => budget.spend(1),
            Self::Measure if value.downcast_ref::<CelString<'_>>().is_none() => budget.spend(1),
            Self::Read | Self::Search | Self::Measure => budget.spend(size(value)),
            Self::Copy { depth } => {
                let size = size(value);
                budget.spend(size);
                budget.hold(depth, size);
            }
            Self::Range { depth } => {
                let (mut total, mut largest) = (0, 0);
                let mut note = |size: u64| (total, largest) = (total + size, largest.max(size));
                if let Some(list) = value.downcast_ref::<CelList<'_>>() {
                    list.inner().iter().for_each(|one| note(size(one.as_ref())));
                } else if let Some(map) = value.downcast_ref::<CelMap<'_>>() {
                    map.inner().keys().for_each(|key| note(size(key.inner())));
                }
                budget.spend(total);
                budget.hold(depth, largest);
            }
            Self::Iteration { depth, steps } => {
                budget.spend(steps);
                budget.release(depth + 1);
            }
        }
    }
}

fn meter(meters: Arc<[Meter]>, account: Arc<Mutex<Account>>, comparing: Comparing) -> Function {
    Box::new(move |call| {
        let value = call.args.pop();
        let index = call.args.first();
        let index = index.and_then(|index| index.as_ref().downcast_ref::<CelUInt>());
        let meter = index.and_then(|index| meters.get(usize::try_from(*index.inner()).ok()?));
        let (value, meter) = value
            .zip(meter)
            .expect("invariant: only `wrap` writes calls of this function");
        let mut account = account.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(charge) = meter.charge
            && account.budget.check().is_ok()
        {
            charge.apply(value.as_ref(), &mut account.budget);
        }
        account.budget.check().map_err(|error| call.error(error))?;
        if comparing == Comparing::Strictly
            && let Some(expectation) = &meter.expectation
            && let Err(wrong_kind) = expectation.check(value.as_ref())
        {
            account.wrong_kind.get_or_insert(wrong_kind);
            return Err(call.error("wrong type"));
        }
        Ok(value)
    })
}

/// Returns the steps that one evaluation of `part` takes in addition to its charges.
fn insert_charges(part: &mut IdedExpr, depth: usize, metering: &mut Metering) -> u64 {
    let mut operand = |part: &mut IdedExpr, charge: Option<Charge>| {
        let steps = insert_charges(part, depth, metering);
        let meter = Meter {
            charge: if can_be_large(part) { charge } else { None },
            expectation: metering.expectations.remove(&part.id),
        };
        if meter.charge.is_some() || meter.expectation.is_some() {
            wrap(part, meter, &mut metering.meters);
        }
        steps
    };
    let copy = Some(Charge::Copy { depth });
    match &mut part.expr {
        Expr::Literal(literal) => size(literal.to_val().as_ref()),
        Expr::Ident(name) => text_size(name.len()),
        Expr::Select(select) => text_size(select.field.len()) + operand(&mut select.operand, None),
        Expr::Call(call) => {
            let function = call.func_name.as_str();
            let operands = call.target.as_deref_mut().into_iter().chain(&mut call.args);
            let steps = operands
                .enumerate()
                .map(|(position, part)| operand(part, charge_of(function, position, depth)));
            1 + steps.sum::<u64>()
        }
        Expr::List(list) => {
            let steps = list.elements.iter_mut().map(|part| operand(part, copy));
            1 + steps.sum::<u64>()
        }
        Expr::Map(map) => {
            let steps = map.entries.iter_mut().map(|entry| match &mut entry.expr {
                EntryExpr::MapEntry(entry) => {
                    operand(&mut entry.key, copy) + operand(&mut entry.value, copy)
                }
                EntryExpr::StructField(field) => operand(&mut field.value, copy),
            });
            1 + steps.sum::<u64>()
        }
        Expr::Comprehension(list) => {
            let range_steps = operand(&mut list.iter_range, Some(Charge::Range { depth }));
            let steps = insert_charges(&mut list.loop_cond, depth + 1, metering)
                + insert_charges(&mut list.loop_step, depth + 1, metering);
            // An error in the step of a loop is deferred, but an error in its condition ends it.
            let iteration = Meter {
                charge: Some(Charge::Iteration { depth, steps }),
                expectation: None,
            };
            wrap(&mut list.loop_cond, iteration, &mut metering.meters);
            1 + range_steps
        }
        Expr::Struct(_) | Expr::Unspecified => 1,
    }
}

/// `None` if the cost of the function does not depend on the size of this operand.
fn charge_of(function: &str, position: usize, depth: usize) -> Option<Charge> {
    match (function, position) {
        (CONDITIONAL | LOGICAL_AND | LOGICAL_NOT | LOGICAL_OR | NOT_STRICTLY_FALSE, _)
        | (INDEX, 0) => None,
        (IN, 1) => Some(Charge::Search),
        ("size", _) => Some(Charge::Measure),
        (ADD, _) => Some(Charge::Copy { depth }),
        _ => Some(Charge::Read),
    }
}

/// Whether the size of a value is not already among the steps of its expression.
fn can_be_large(part: &IdedExpr) -> bool {
    match &part.expr {
        Expr::Literal(_) | Expr::Comprehension(_) => false,
        Expr::Call(call) => matches!(call.func_name.as_str(), ADD | CONDITIONAL | INDEX),
        Expr::List(list) => list.elements.iter().any(is_computed),
        _ => true,
    }
}

fn is_computed(part: &IdedExpr) -> bool {
    !matches!(part.expr, Expr::Literal(_))
}

fn wrap(part: &mut IdedExpr, meter: Meter, meters: &mut Vec<Meter>) {
    let index = IdedExpr {
        id: part.id,
        expr: Expr::Literal(LiteralValue::UInt((meters.len() as u64).into())),
    };
    meters.push(meter);
    let args = vec![index, take(part)];
    part.expr = Expr::Call(CallExpr {
        func_name: METER.to_owned(),
        target: None,
        args,
    });
}
