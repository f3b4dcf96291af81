//! Finds the expressions that other dialects cannot compile either.

use regex_syntax::ast::ErrorKind;
use regex_syntax::ast::parse::Parser;

/// Whether the first error of an expression is a group or a class that is not opened or not closed.
pub fn has_unmatched_bracket(pattern: &str) -> bool {
    Parser::new().parse(pattern).is_err_and(|error| {
        matches!(
            error.kind(),
            ErrorKind::GroupUnclosed | ErrorKind::GroupUnopened | ErrorKind::ClassUnclosed
        )
    })
}
