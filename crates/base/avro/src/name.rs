//! The names of records, enums and fixed types.

/// A name with its namespace, if it has one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Name(String);

impl Name {
    /// `namespace` applies only if `name` has no dot.
    pub(crate) fn new(name: &str, namespace: &str) -> Self {
        let (namespace, simple) = name.rsplit_once('.').unwrap_or((namespace, name));
        if namespace.is_empty() {
            return Self(simple.to_owned());
        }
        Self(format!("{namespace}.{simple}"))
    }

    pub(crate) fn full(&self) -> &str {
        &self.0
    }

    pub(crate) fn simple(&self) -> &str {
        self.0.rsplit_once('.').map_or(&self.0, |(_, name)| name)
    }

    /// Avro writes the empty string for no namespace.
    pub(crate) fn namespace(&self) -> &str {
        self.0.rsplit_once('.').map_or("", |(space, _)| space)
    }

    /// The shortest form that means this name inside `namespace`.
    pub(crate) fn relative_to(&self, namespace: &str) -> &str {
        let is_keyword = KEYWORDS.contains(&self.simple());
        if self.namespace() == namespace && !is_keyword {
            return self.simple();
        }
        self.full()
    }
}

const KEYWORDS: [&str; 14] = [
    "array", "boolean", "bytes", "double", "enum", "fixed", "float", "int", "long", "map", "null",
    "record", "string", "union",
];

/// Java accepts the letters and digits of all scripts, although the specification has only ASCII.
pub(crate) fn is_identifier(name: &str) -> bool {
    let is_part = |c: char| c == '_' || (c.is_alphanumeric() && c.len_utf16() == 1);
    name.starts_with(|c: char| !c.is_numeric()) && name.chars().all(is_part)
}
