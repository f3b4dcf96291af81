//! The fields that an expression reads, and what it expects of them. They can be compared with a schema without any message.

use std::fmt;

use cel::common::ast::operators::{
    CONDITIONAL, EQUALS, GREATER, GREATER_EQUALS, IN, INDEX, LESS, LESS_EQUALS, LOGICAL_AND,
    LOGICAL_NOT, LOGICAL_OR, NOT_EQUALS,
};
use cel::common::ast::{CallExpr, EntryExpr, Expr, IdedExpr, LiteralValue};
use flotilla_json::{Step, ValueKind, quoted};

use crate::names::{KEY, MESSAGE, MESSAGE_TYPE, NAMES};

/// A property of the message, or a value inside of one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Field {
    property: &'static str,
    pub path: Vec<Step>,
}

/// One place at which an expression reads a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldUse {
    pub field: Field,
    pub usage: Usage,
    /// Identifies the part of the expression.
    pub(crate) id: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Usage {
    /// Asks only whether the field exists, or is null.
    Presence,
    /// Tests for equality with a constant of this kind. `text` is the constant, if it is text.
    Equality {
        kind: ValueKind,
        text: Option<String>,
    },
    /// Fails unless the field has this kind.
    Requires(ValueKind),
    /// One of the two meanings of `'text' in container`: the field of an object, or an element of a list.
    Member(String),
    /// Such as arithmetic, or a comparison with another field.
    Other,
}

/// The variable of the innermost loop, with the field that it stands for if that is known.
type Element<'a> = Option<(&'a str, Option<&'a Field>)>;

impl Field {
    pub fn is_in_message(&self) -> bool {
        self.property == MESSAGE
    }

    pub fn is_in_key(&self) -> bool {
        self.property == KEY
    }

    pub fn is_message_type(&self) -> bool {
        self.property == MESSAGE_TYPE
    }

    fn then(mut self, step: Step) -> Self {
        self.path.push(step);
        self
    }
}

impl FieldUse {
    /// Whether this can read the field of `message` that has the name of its type.
    pub(crate) fn can_read_wrapper(&self, type_name: &str) -> bool {
        self.field.is_in_message()
            && match self.field.path.first() {
                Some(Step::Field(name)) => name == type_name,
                Some(Step::Item) => false,
                None => self.usage == Usage::Other,
            }
    }
}

impl Usage {
    /// The kind of value for which the expression was written.
    pub const fn expected_kind(&self) -> Option<ValueKind> {
        match self {
            Self::Equality { kind, .. } | Self::Requires(kind) => Some(*kind),
            Self::Presence | Self::Member(_) | Self::Other => None,
        }
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.property)?;
        for step in &self.path {
            match step {
                Step::Field(name) if name.chars().all(is_word_character) => write!(f, ".{name}")?,
                Step::Field(name) => write!(f, "[{}]", quoted(name))?,
                Step::Item => f.write_str("[]")?,
            }
        }
        Ok(())
    }
}

/// `expression` must have passed `check`, which limits its depth.
pub(crate) fn field_uses(expression: &IdedExpr) -> Vec<FieldUse> {
    let mut uses = Vec::new();
    visit(
        expression,
        &[Usage::Requires(ValueKind::Boolean)],
        None,
        &mut uses,
    );
    uses
}

/// The value of `part` is used in all of these ways.
fn visit(part: &IdedExpr, usages: &[Usage], element: Element<'_>, uses: &mut Vec<FieldUse>) {
    if let Some(field) = field_of(part, element) {
        uses.extend(usages.iter().map(|usage| FieldUse {
            field: field.clone(),
            usage: usage.clone(),
            id: part.id,
        }));
        return;
    }
    let mut other = |part: &IdedExpr| visit(part, &[Usage::Other], element, uses);
    match &part.expr {
        Expr::Select(select) => match field_of(&select.operand, element) {
            Some(container) => uses.push(presence(container, &select.field, part.id)),
            None => other(&select.operand),
        },
        Expr::Call(call) => visit_call(call, element, uses),
        Expr::List(list) => list.elements.iter().for_each(other),
        Expr::Map(map) => {
            for entry in &map.entries {
                if let EntryExpr::MapEntry(entry) = &entry.expr {
                    other(&entry.key);
                    other(&entry.value);
                }
            }
        }
        Expr::Comprehension(list) => {
            other(&list.iter_range);
            let item = field_of(&list.iter_range, element).map(|range| range.then(Step::Item));
            let element = Some((list.iter_var.as_str(), item.as_ref()));
            visit(&list.loop_step, &[Usage::Other], element, uses);
        }
        Expr::Literal(_) | Expr::Ident(_) | Expr::Struct(_) | Expr::Unspecified => {}
    }
}

fn visit_call(call: &CallExpr, element: Element<'_>, uses: &mut Vec<FieldUse>) {
    let operands: Vec<_> = call
        .target
        .as_deref()
        .into_iter()
        .chain(&call.args)
        .collect();
    let function = call.func_name.as_str();
    if let (IN, [constant, container]) = (function, operands.as_slice())
        && let Some(field) = field_of(container, element)
        && let Some(text) = text_of(constant)
    {
        // It asks for a field of an object, or for an element of a list. Only the schema tells which.
        let member = Usage::Member(text.to_owned());
        let meanings = [
            (
                field.clone().then(Step::Field(text.to_owned())),
                member.clone(),
            ),
            (field.clone().then(Step::Item), member),
            (field, Usage::Presence),
        ];
        let id = container.id;
        return uses.extend(meanings.map(|(field, usage)| FieldUse { field, usage, id }));
    }
    for (position, operand) in operands.iter().enumerate() {
        let opposite = operands.get(position ^ 1).map(|opposite| &opposite.expr);
        let usages = match (function, opposite) {
            (EQUALS | NOT_EQUALS, Some(opposite)) => vec![equality(opposite)],
            (IN, Some(Expr::List(list))) if position == 0 => {
                let members = list.elements.iter();
                members.map(|member| equality(&member.expr)).collect()
            }
            (GREATER | GREATER_EQUALS | LESS | LESS_EQUALS, Some(Expr::Literal(constant))) => {
                vec![kind_of(constant).map_or(Usage::Other, Usage::Requires)]
            }
            ("endsWith" | "startsWith", _) => {
                vec![Usage::Requires(ValueKind::Text)]
            }
            (LOGICAL_AND | LOGICAL_NOT | LOGICAL_OR, _) => {
                vec![Usage::Requires(ValueKind::Boolean)]
            }
            (CONDITIONAL, _) if position == 0 => vec![Usage::Requires(ValueKind::Boolean)],
            _ => vec![Usage::Other],
        };
        visit(operand, &usages, element, uses);
    }
}

/// The field that is the value of `part`.
fn field_of(part: &IdedExpr, element: Element<'_>) -> Option<Field> {
    match (&part.expr, element) {
        (Expr::Ident(name), Some((variable, field))) if name == variable => field.cloned(),
        (Expr::Ident(name), None) => Some(Field {
            property: NAMES.into_iter().find(|known| known == name)?,
            path: Vec::new(),
        }),
        (Expr::Select(select), _) if !select.test => {
            let step = Step::Field(select.field.clone());
            Some(field_of(&select.operand, element)?.then(step))
        }
        (Expr::Call(call), _) if call.func_name == INDEX => {
            let [container, index] = call.args.as_slice() else {
                return None;
            };
            let step = match &index.expr {
                Expr::Literal(LiteralValue::String(name)) => Step::Field(name.inner().to_owned()),
                Expr::Literal(LiteralValue::Int(_)) => Step::Item,
                _ => return None,
            };
            Some(field_of(container, element)?.then(step))
        }
        _ => None,
    }
}

fn presence(container: Field, name: &str, id: u64) -> FieldUse {
    FieldUse {
        field: container.then(Step::Field(name.to_owned())),
        usage: Usage::Presence,
        id,
    }
}

fn equality(opposite: &Expr) -> Usage {
    let Expr::Literal(constant) = opposite else {
        return Usage::Other;
    };
    let text = match constant {
        LiteralValue::Null => return Usage::Presence,
        LiteralValue::String(text) => Some(text.inner().to_owned()),
        _ => None,
    };
    kind_of(constant).map_or(Usage::Other, |kind| Usage::Equality { kind, text })
}

fn text_of(part: &IdedExpr) -> Option<&str> {
    match &part.expr {
        Expr::Literal(LiteralValue::String(text)) => Some(text.inner()),
        _ => None,
    }
}

const fn kind_of(constant: &LiteralValue) -> Option<ValueKind> {
    match constant {
        LiteralValue::Boolean(_) => Some(ValueKind::Boolean),
        LiteralValue::Double(_) | LiteralValue::Int(_) | LiteralValue::UInt(_) => {
            Some(ValueKind::Number)
        }
        LiteralValue::String(_) => Some(ValueKind::Text),
        LiteralValue::Bytes(_) | LiteralValue::Null => None,
    }
}

fn is_word_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}
