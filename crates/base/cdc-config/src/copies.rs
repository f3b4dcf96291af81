//! Which rows are copied, and under which name partitions are captured.

use std::collections::BTreeMap;

use crate::pattern::NamePattern;

#[derive(Clone, Debug, Default)]
pub struct Copies {
    /// `snapshot.include.collection.list`.
    pub(crate) tables: Option<NamePattern>,
    /// `snapshot.select.statement.overrides`, by `schema.table`.
    pub(crate) statements: BTreeMap<String, String>,
    /// `publish.via.partition.root`, if it is set.
    pub via_partition_root: Option<bool>,
}

impl Copies {
    /// Whether a table, as in `public.orders`, is copied without a request.
    pub fn includes(&self, table: &str) -> bool {
        self.tables.as_ref().is_none_or(|list| list.matches(table))
    }

    /// The `SELECT` that the copy of a table uses.
    pub fn statement(&self, table: &str) -> Option<&str> {
        self.statements.get(table).map(String::as_str)
    }
}

/// Whether SQL is a query, and not a condition.
pub fn is_select(sql: &str) -> bool {
    let mut words = sql.split(|c: char| !c.is_alphanumeric() && c != '_');
    let first = words.next().unwrap_or_default();
    first.eq_ignore_ascii_case("select") || first.eq_ignore_ascii_case("with")
}

/// A condition or a query without its final semicolon, if nothing of it can reach beyond parentheses around it. Otherwise,
/// says what is wrong with it.
pub fn enclosable_sql(sql: &str) -> Result<&str, &'static str> {
    let sql = sql.trim().trim_end_matches(';').trim_end();
    let (mut depth, mut quote, mut previous) = (0_usize, None, ' ');
    let mut is_escaped = false;
    for character in sql.chars() {
        match (quote, previous, character) {
            (_, _, '\0') => return Err("contains a zero byte"),
            // Whether it ends the string depends on the kind of the string and on settings.
            (Some('\''), _, '\'') if is_escaped => {
                return Err("has a backslash before a quote; write two quotes instead");
            }
            (Some(open), _, _) if open == character => quote = None,
            (Some(_), _, _) => {}
            (None, _, '\'' | '"') => quote = Some(character),
            (None, _, '(') => depth += 1,
            (None, _, ')') => {
                let outer = depth.checked_sub(1);
                depth = outer.ok_or("closes a parenthesis that is not open")?;
            }
            (None, _, ';') => return Err("has more than one statement"),
            (None, _, '$') => return Err("has a `$` outside of quotes"),
            (None, '-', '-') | (None, '/', '*') => return Err("has a comment; remove it"),
            (None, _, _) => {}
        }
        is_escaped = character == '\\' && !is_escaped;
        previous = character;
    }
    match (quote, depth) {
        (Some(_), _) => Err("has a quote that is not closed"),
        (None, 1..) => Err("has a parenthesis that is not closed"),
        (None, 0) if sql.is_empty() => Err("is empty"),
        (None, 0) => Ok(sql),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn sql_that_could_leave_its_parentheses_is_refused() {
        for sql in [
            "a) OR (b",
            "(a",
            "a; b",
            "a -- b",
            "a /* b */",
            "'a",
            r"'a\'",
            "$$)$$",
            ";",
        ] {
            assert!(enclosable_sql(sql).is_err(), "{sql}");
        }
        assert_eq!(enclosable_sql(" a - -1 > (2); "), Ok("a - -1 > (2)"));
    }

    proptest! {
        #[test]
        fn quoted_text_can_contain_anything(text in r#"[a-c()'";$/*\\-]{0,12}"#) {
            let literal = text.replace('\\', r"\\").replace('\'', "''");
            let sql = format!("(\"{}\" = E'{literal}')", text.replace('"', "\"\""));
            prop_assert_eq!(enclosable_sql(&sql), Ok(sql.as_str()));
        }
    }
}
