//! Defaults of columns. Debezium's schemas contain them, and NULL becomes the default.

use flotilla_postgres::TypeKind;

use crate::change::Column;

/// Types whose defaults Debezium reads, and what it takes for the result of a function.
const GENERATED: [(&str, &str); 22] = [
    ("bit", "0"),
    ("varbit", "0"),
    ("bool", "false"),
    ("bpchar", ""),
    ("varchar", ""),
    ("text", ""),
    ("numeric", "0"),
    ("float4", "0"),
    ("float8", "0"),
    ("int2", "0"),
    ("int4", "0"),
    ("int8", "0"),
    ("json", "{}"),
    ("jsonb", "{}"),
    ("xml", ""),
    ("uuid", "00000000-0000-0000-0000-000000000000"),
    ("date", "1970-01-01"),
    ("time", "00:00:00"),
    ("timestamp", "1970-01-01 00:00:00"),
    ("timestamptz", "1970-01-01 00:00:00+00"),
    ("interval", "00:00:00"),
    ("timetz", "00:00:00+00"),
];

const CURRENT_TIMES: [&str; 5] = [
    "current_timestamp",
    "current_time",
    "current_date",
    "localtime",
    "localtimestamp",
];

/// The default of a column in PostgreSQL's text format. `None` if there is none, or if Debezium does not read it.
pub(super) fn default_value(column: &Column) -> Option<String> {
    let expression = column.default.as_deref()?.trim();
    if expression.starts_with("NULL::") {
        return None;
    }
    if matches!(column.definition.kind, TypeKind::Enum { .. }) {
        return read_literal(expression);
    }
    let name = column.definition.name.as_str();
    let (_, generated) = GENERATED.iter().find(|(known, _)| *known == name)?;
    let value = if is_generated(expression) {
        (*generated).to_owned()
    } else if expression.contains('\'') {
        read_literal(expression)?
    } else {
        expression.to_owned()
    };
    // A value of a row has one letter.
    let is_boolean = name == "bool";
    Some(if is_boolean {
        value.chars().take(1).collect()
    } else {
        value
    })
}

/// Whether the expression begins with the call of a function.
fn is_generated(expression: &str) -> bool {
    let call = expression.strip_prefix('(').unwrap_or(expression);
    let is_name =
        |character: char| character.is_ascii_alphanumeric() || matches!(character, '_' | '.');
    let arguments = call.trim_start_matches(is_name);
    let is_call =
        arguments.len() < call.len() && arguments.starts_with('(') && arguments.contains(')');
    is_call || CURRENT_TIMES.contains(&expression.to_ascii_lowercase().as_str())
}

/// The first text in single quotes.
fn read_literal(expression: &str) -> Option<String> {
    let (_, mut rest) = expression.split_once('\'')?;
    let mut literal = String::new();
    loop {
        let (part, following) = rest.split_once('\'')?;
        literal.push_str(part);
        // Two quotes are one within the text.
        let Some(following) = following.strip_prefix('\'') else {
            return Some(literal);
        };
        literal.push('\'');
        rest = following;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use flotilla_postgres::TypeDefinition;

    use super::*;

    fn default_of(type_name: &str, expression: &str) -> Option<String> {
        default_value(&Column {
            name: "value".to_owned(),
            definition: Arc::new(TypeDefinition {
                id: 0,
                schema: "pg_catalog".to_owned(),
                name: type_name.to_owned(),
                kind: TypeKind::Base,
            }),
            type_modifier: -1,
            is_required: false,
            default: Some(expression.to_owned()),
        })
    }

    #[test]
    fn constants_are_read_and_functions_are_replaced() {
        let known = [
            ("text", "'it''s'::text", Some("it's")),
            ("varchar", "NULL::character varying", None),
            ("int4", "nextval('orders_id_seq'::regclass)", Some("0")),
            ("int8", "'-5'::integer", Some("-5")),
            ("bool", "true", Some("t")),
            ("date", "CURRENT_DATE", Some("1970-01-01")),
            (
                "timestamp",
                "(now() + '1 day'::interval)",
                Some("1970-01-01 00:00:00"),
            ),
            ("bytea", "'\\x00'::bytea", None),
        ];
        for (type_name, expression, expected) in known {
            assert_eq!(
                default_of(type_name, expression).as_deref(),
                expected,
                "{expression}"
            );
        }
    }
}
