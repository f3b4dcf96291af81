//! Checks the names, the functions and the depth of an expression.
//!
//! Functions on lists see only one element at a time, and cannot build new lists. The cost of a function must be at most
//! proportional to the size of its arguments, because that is what `metering` charges for it.

use cel::common::ast::{ComprehensionExpr, EntryExpr, Expr, IdedExpr};

use crate::limits::FILTER_DEPTH_MAX;
use crate::names::{MESSAGE_TYPE, NAMES};

/// Operators and functions that expressions can use. The names of operators are those of the library.
const FUNCTIONS: [&str; 25] = [
    "!_",
    "-_",
    "@in",
    "@not_strictly_false",
    "_!=_",
    "_%_",
    "_&&_",
    "_*_",
    "_+_",
    "_-_",
    "_/_",
    "_<=_",
    "_<_",
    "_==_",
    "_>=_",
    "_>_",
    "_?_:_",
    "_[_]",
    "_||_",
    "contains",
    "double",
    "endsWith",
    "int",
    "size",
    "startsWith",
];

/// Nodes that support only format level 3 refuse these.
pub(crate) const LEVEL_4_NAMES: [&str; 3] = ["double", "int", MESSAGE_TYPE];

/// What is wrong with a part of the expression. The number identifies the part.
pub(crate) type Finding = (u64, String);

/// The names that a part of an expression can use.
#[derive(Clone, Copy)]
enum Scope<'a> {
    /// The properties of the message.
    Message,
    /// One element of a list.
    Element(&'a str),
}

/// Returns the properties of the message, and the functions, that the expression uses.
pub(crate) fn check(expression: &IdedExpr) -> Result<Vec<&'static str>, Finding> {
    let mut used = Vec::new();
    visit(expression, Scope::Message, 0, &mut used)?;
    Ok(used)
}

fn visit(
    part: &IdedExpr,
    scope: Scope<'_>,
    depth: usize,
    used: &mut Vec<&'static str>,
) -> Result<(), Finding> {
    let refuse = |reason: String| Err((part.id, reason));
    if depth > FILTER_DEPTH_MAX {
        return refuse(too_deep());
    }
    let mut inside = |part: &IdedExpr| visit(part, scope, depth + 1, used);
    match &part.expr {
        Expr::Literal(_) => Ok(()),
        Expr::Ident(name) => {
            if let Some(name) = name_in(scope, name).map_err(|reason| (part.id, reason))? {
                used.push(name);
            }
            Ok(())
        }
        Expr::Call(call) => {
            let name = call.func_name.as_str();
            let Some(function) = FUNCTIONS.into_iter().find(|known| *known == name) else {
                let known = FUNCTIONS
                    .iter()
                    .filter(|name| name.is_ascii() && is_word(name));
                let known = known.copied().collect::<Vec<_>>().join(", ");
                return refuse(format!(
                    "there is no function {name}: use one of {known}, has, all, exists, exists_one"
                ));
            };
            call.target.iter().try_for_each(|target| inside(target))?;
            call.args.iter().try_for_each(inside)?;
            used.push(function);
            Ok(())
        }
        Expr::Select(select) => inside(&select.operand),
        Expr::List(list) => list.elements.iter().try_for_each(inside),
        Expr::Comprehension(list) => {
            inside(&list.iter_range)?;
            visit_elements(part.id, list, depth + 1, used)
        }
        Expr::Map(map) => map.entries.iter().try_for_each(|entry| match &entry.expr {
            EntryExpr::MapEntry(entry) => inside(&entry.key).and_then(|()| inside(&entry.value)),
            EntryExpr::StructField(field) => inside(&field.value),
        }),
        Expr::Struct(_) | Expr::Unspecified => refuse("this is not supported".to_owned()),
    }
}

/// The condition of `all`, `exists` or `exists_one`.
fn visit_elements(
    id: u64,
    list: &ComprehensionExpr,
    depth: usize,
    used: &mut Vec<&'static str>,
) -> Result<(), Finding> {
    let is_condition = matches!(list.accu_init.expr, Expr::Literal(_)) && list.iter_var2.is_none();
    if !is_condition {
        let reason = "map and filter are not supported: use all, exists or exists_one";
        return Err((id, reason.to_owned()));
    }
    let scope = Scope::Element(&list.iter_var);
    visit(&list.loop_cond, scope, depth, used)?;
    visit(&list.loop_step, scope, depth, used)
}

/// The property of the message with this name. `None` for an element of a list.
fn name_in(scope: Scope<'_>, name: &str) -> Result<Option<&'static str>, String> {
    match scope {
        Scope::Message => match NAMES.into_iter().find(|known| *known == name) {
            Some(known) => Ok(Some(known)),
            None => Err(format!(
                "there is no {name}: use one of {}",
                NAMES.join(", ")
            )),
        },
        // The result of the elements so far begins with @.
        Scope::Element(element) if name == element || name.starts_with('@') => Ok(None),
        Scope::Element(element) => Err(format!(
            "{name} cannot be used here: a condition on the elements of a list can only use {element}"
        )),
    }
}

pub(crate) fn too_deep() -> String {
    format!(
        "the expression is nested more than {FILTER_DEPTH_MAX} levels deep: each operator is a level"
    )
}

fn is_word(name: &str) -> bool {
    name.chars().all(char::is_alphabetic)
}
