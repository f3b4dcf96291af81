//! The parts of JSON texts, as they are written.

/// A part of a JSON text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node<'a> {
    pub(crate) text: &'a str,
    pub(crate) kind: NodeKind<'a>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NodeKind<'a> {
    Null,
    Boolean,
    Int32,
    Int64,
    Double,
    Text,
    Array(Vec<Node<'a>>),
    /// Names as they are written, with quotes.
    Object(Vec<(&'a str, Node<'a>)>),
    /// An object or an array whose parts were not read.
    Nested,
}

/// The depth that `serde_json` allows.
const DEPTH_MAX: usize = 128;
/// The depth of the schema of a column in an event.
const EVENT_DEPTH: usize = 7;

/// The fields of a JSON object.
pub(crate) fn read_object(text: &str) -> Result<Vec<(String, Node<'_>)>, String> {
    match read(text)?.kind {
        NodeKind::Object(fields) => Ok(fields
            .into_iter()
            .map(|(name, node)| (unquoted(name), node))
            .collect()),
        _ => Err("it is something else than an object".to_owned()),
    }
}

pub(crate) fn read(text: &str) -> Result<Node<'_>, String> {
    // The scanner below relies on valid JSON of limited depth.
    serde_json::from_str::<serde_json::Value>(text).map_err(|error| error.to_string())?;
    let mut scanner = Scanner {
        rest: text,
        depth: DEPTH_MAX,
    };
    scanner.node().ok_or_else(|| "it is not JSON".to_owned())
}

/// Reads JSON that this crate has written. Columns can contain JSON of any depth.
pub(crate) fn read_event(text: &str) -> Option<Node<'_>> {
    let mut scanner = Scanner {
        rest: text,
        depth: EVENT_DEPTH,
    };
    scanner.node()
}

impl<'a> Node<'a> {
    /// A field of an object. The name has no characters that JSON escapes.
    pub(crate) fn get(&self, name: &str) -> Option<&Node<'a>> {
        let NodeKind::Object(fields) = &self.kind else {
            return None;
        };
        let is_name = |written: &str| written.get(1..written.len() - 1) == Some(name);
        fields
            .iter()
            .find(|(written, _)| is_name(written))
            .map(|(_, node)| node)
    }

    /// The content of a string.
    pub(crate) fn unquoted(&self) -> String {
        unquoted(self.text)
    }
}

impl NodeKind<'_> {
    /// The type in Kafka Connect.
    pub(crate) fn type_name(&self) -> &'static str {
        match self {
            // The type of a field that is always null.
            Self::Null => "bytes",
            Self::Boolean => "boolean",
            Self::Int32 => "int32",
            Self::Int64 => "int64",
            Self::Double => "double",
            Self::Text => "string",
            Self::Array(_) => "array",
            Self::Object(_) | Self::Nested => "struct",
        }
    }
}

/// A JSON string.
pub(crate) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

pub(crate) fn unquoted(text: &str) -> String {
    serde_json::from_str(text).unwrap_or_else(|_| text.to_owned())
}

/// Finds the parts of a valid JSON text.
struct Scanner<'a> {
    rest: &'a str,
    /// Parts that are deeper are not read.
    depth: usize,
}

impl<'a> Scanner<'a> {
    fn node(&mut self) -> Option<Node<'a>> {
        self.skip_spaces();
        let start = self.rest;
        let kind = match start.bytes().next()? {
            b'{' | b'[' if self.depth == 0 => {
                self.skip_nested()?;
                NodeKind::Nested
            }
            b'{' => NodeKind::Object(self.list('}', |scanner| {
                scanner.skip_spaces();
                let name = scanner.string()?;
                scanner.skip_spaces();
                scanner.skip(':')?;
                Some((name, scanner.node()?))
            })?),
            b'[' => NodeKind::Array(self.list(']', Self::node)?),
            b'"' => {
                self.string()?;
                NodeKind::Text
            }
            _ => self.word(),
        };
        let text = &start[..start.len() - self.rest.len()];
        Some(Node { text, kind })
    }

    fn list<T>(&mut self, end: char, read: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = Vec::new();
        self.depth -= 1;
        self.rest = &self.rest[1..];
        self.skip_spaces();
        while self.skip(end).is_none() {
            items.push(read(self)?);
            self.skip_spaces();
            if self.skip(',').is_none() && !self.rest.starts_with(end) {
                return None;
            }
        }
        self.depth += 1;
        Some(items)
    }

    /// Skips an object or an array without recursion.
    fn skip_nested(&mut self) -> Option<()> {
        let mut open = 0_usize;
        loop {
            match self.rest.bytes().next()? {
                b'"' => {
                    self.string()?;
                    continue;
                }
                b'{' | b'[' => open += 1,
                b'}' | b']' => open -= 1,
                _ => {}
            }
            let next = self.rest.chars().next()?;
            self.rest = &self.rest[next.len_utf8()..];
            if open == 0 {
                return Some(());
            }
        }
    }

    /// With the quotes.
    fn string(&mut self) -> Option<&'a str> {
        if !self.rest.starts_with('"') {
            return None;
        }
        let mut is_escaped = false;
        let end = self.rest.bytes().skip(1).position(|byte| {
            let is_end = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            is_end
        });
        let (string, rest) = self.rest.split_at(end? + 2);
        self.rest = rest;
        Some(string)
    }

    /// A number, `true`, `false` or `null`.
    fn word(&mut self) -> NodeKind<'a> {
        let is_end = |c: char| matches!(c, ',' | ']' | '}') || c.is_ascii_whitespace();
        let end = self.rest.find(is_end).unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        match word {
            "null" => NodeKind::Null,
            "true" | "false" => NodeKind::Boolean,
            _ if word.parse::<i32>().is_ok() => NodeKind::Int32,
            _ if word.parse::<i64>().is_ok() => NodeKind::Int64,
            _ => NodeKind::Double,
        }
    }

    fn skip_spaces(&mut self) {
        self.rest = self.rest.trim_ascii_start();
    }

    fn skip(&mut self, character: char) -> Option<()> {
        self.rest = self.rest.strip_prefix(character)?;
        Some(())
    }
}
