//! JSON as it is written: for callers that must keep digits and the order of keys, or refuse duplicate keys.
//!
//! `serde_json` decides what is valid. One tokenizer then serves everything that needs the original text.

mod comments;
mod decimal_span;
mod duplicates;
mod escapes;
mod layout;
mod location;
mod readable;
mod shape;
mod tokens;
mod tree;

pub use comments::{with_cause, without_comments};
pub use decimal_span::{DECIMAL_FIELD, DecimalSpan};
pub use duplicates::{DuplicateKey, StrictError, find_duplicate, parse_strict};
pub use escapes::unescaped;
pub use layout::{compact, lay_out, without_spaces};
pub use location::path_of;
pub use readable::check_readable;
pub use shape::{Coverage, Form, Shape, Step, ValueKind};
pub use tree::{Node, NodeKind, quoted, unquoted};
