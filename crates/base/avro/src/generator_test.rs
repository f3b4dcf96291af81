//! Random pairs of schemas for tests. The second is a changed copy of the first, and a few are not valid.

use serde_json::{Value, json};

const PRIMITIVES: [&str; 8] = [
    "null", "boolean", "int", "long", "float", "double", "bytes", "string",
];
const NAMESPACES: [&str; 4] = ["", "shop", "shop.v2", "büro"];
const FIELDS: [&str; 7] = ["id", "name", "price", "next", "_tags", "größe", "type"];
const SYMBOLS: [&str; 5] = ["NEW", "PAID", "SENT", "LOST", "NaN"];
const HUGE: &str = "123456789012345678901234567890";
/// JSON in forms that a printer changes.
const LITERALS: [&str; 18] = [
    "null",
    "true",
    "0",
    "-0",
    "1.50",
    "1e3",
    "12345678.9",
    "0.00012",
    "-2.5E-9",
    "4294967296",
    HUGE,
    r#""""#,
    r#""NEW""#,
    r#""\u00e9\/\u001f\t😀""#,
    "[]",
    "[1, 2.0]",
    "{}",
    r#"{"z": 1, "id": 2, "z": 3}"#,
];

/// A schema with its references.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    pub(crate) text: String,
    pub(crate) references: Vec<String>,
}

pub(crate) struct Generator {
    state: u64,
    /// The full names that a schema can use.
    names: Vec<String>,
    name_count: usize,
}

impl Source {
    pub(crate) fn parse(&self) -> Result<crate::Schema, crate::ParseError> {
        let references: Vec<_> = self
            .references
            .iter()
            .map(|text| ("reference", &**text))
            .collect();
        crate::Schema::parse(&self.text, &references)
    }
}

impl Generator {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            state: seed,
            names: Vec::new(),
            name_count: 0,
        }
    }

    /// SplitMix64.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) as usize % end
    }

    pub(crate) fn pair(&mut self) -> [Source; 2] {
        let reference_count = self.below(8).saturating_sub(5);
        let mut documents: Vec<_> = (0..reference_count).map(|_| self.record("", 2)).collect();
        documents.push(if self.one_in(5) {
            self.any_type("", 3)
        } else {
            self.record("", 3)
        });
        let first = self.source(&documents);
        for _ in 0..=self.below(3) {
            let index = self.below(documents.len());
            self.change(&mut documents[index], "");
        }
        [first, self.source(&documents)]
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        choices[self.below(choices.len())]
    }

    /// `render` writes it without the marker and the quotes.
    fn literal(&mut self) -> Value {
        json!(format!("literal:{}", self.pick(&LITERALS)))
    }

    fn source(&mut self, documents: &[Value]) -> Source {
        let mut references: Vec<_> = documents.iter().map(|value| self.render(value)).collect();
        let text = references.pop().unwrap();
        Source { text, references }
    }

    /// Writes the members of objects in a random order.
    fn render(&mut self, value: &Value) -> String {
        match value {
            Value::Array(items) => {
                let items: Vec<_> = items.iter().map(|item| self.render(item)).collect();
                format!("[{}]", items.join(", "))
            }
            Value::Object(members) => {
                let mut sorted: Vec<_> = members.iter().collect();
                sorted.sort_by_key(|(key, _)| *key);
                let mut parts = Vec::new();
                for (key, value) in sorted {
                    let part = format!("{key:?}: {}", self.render(value));
                    parts.insert(self.below(parts.len() + 1), part);
                }
                let comment = if self.one_in(50) { "/* note */" } else { "" };
                format!("{{{comment}{}}}", parts.join(",\n"))
            }
            Value::String(text) if text.starts_with("literal:") => {
                text["literal:".len()..].to_owned()
            }
            other => other.to_string(),
        }
    }

    fn any_type(&mut self, namespace: &str, depth: usize) -> Value {
        if depth > 0 && self.one_in(4) {
            let mut branches: Vec<Value> = Vec::new();
            for _ in 0..=self.below(4) {
                let branch = if self.one_in(4) {
                    json!("null")
                } else {
                    self.branch(namespace, depth)
                };
                let is_taken = |other: &Value| label(other) == label(&branch);
                if !branches.iter().any(is_taken) || branch.get("name").is_some() {
                    branches.push(branch);
                }
            }
            return branches.into();
        }
        self.branch(namespace, depth)
    }

    fn branch(&mut self, namespace: &str, depth: usize) -> Value {
        match self.below(if depth == 0 { 10 } else { 16 }) {
            0 => self.logical_type(),
            1 => self.enumeration(namespace),
            2 => self.fixed(namespace),
            3 | 10 if !self.names.is_empty() => {
                let index = self.below(self.names.len());
                let name = &self.names[index];
                json!(
                    name.strip_prefix(&format!("{namespace}."))
                        .filter(|rest| !rest.contains('.'))
                        .unwrap_or(name)
                )
            }
            11 => json!({"type": "array", "items": self.any_type(namespace, depth - 1)}),
            12 => json!({"type": "map", "values": self.any_type(namespace, depth - 1)}),
            13.. => self.record(namespace, depth - 1),
            _ if self.one_in(6) => {
                let primitive = json!({"type": self.pick(&PRIMITIVES)});
                self.decorate(primitive)
            }
            _ => json!(self.pick(&PRIMITIVES)),
        }
    }

    fn logical_type(&mut self) -> Value {
        match self.below(5) {
            0 => json!({"type": "int", "logicalType": "date"}),
            1 => json!({"type": "long", "logicalType": "timestamp-micros"}),
            2 => json!({"type": "string", "logicalType": "uuid"}),
            _ => {
                json!({"type": "bytes", "logicalType": "decimal", "precision": self.below(40), "scale": self.below(8)})
            }
        }
    }

    fn decorate(&mut self, mut object: Value) -> Value {
        for key in ["doc", "owner", "connect.default", "size"] {
            if self.one_in(8) && object.get(key).is_none() {
                object[key] = self.literal();
                // Java fails with a null pointer if a record has a property beyond 64 bits. This crate accepts it.
                if object["type"] == "record" && object[key] == format!("literal:{HUGE}") {
                    object[key] = json!(1);
                }
            }
        }
        object
    }

    /// Returns the object and its namespace.
    fn declare(&mut self, keyword: &str, enclosing: &str) -> (Value, String) {
        self.name_count += 1;
        let number = if self.one_in(40) { 1 } else { self.name_count };
        let name = format!("T{number}");
        let namespace = if self.one_in(3) {
            self.pick(&NAMESPACES)
        } else {
            enclosing
        };
        let full_name = format!("{namespace}.{name}")
            .trim_start_matches('.')
            .to_owned();
        let mut object = json!({"type": keyword, "name": name});
        if !namespace.is_empty() && self.one_in(3) {
            object["name"] = json!(full_name);
        } else if namespace != enclosing || self.one_in(5) {
            object["namespace"] = json!(namespace);
        }
        if self.one_in(8) {
            object["aliases"] = json!([self.pick(&["T1", "T2", "shop.T3", ".T4"]), "Old"]);
        }
        // An incomplete record without a namespace has no name inside a namespace.
        if !namespace.is_empty() || keyword != "record" {
            self.names.push(full_name);
        }
        (self.decorate(object), namespace.to_owned())
    }

    fn enumeration(&mut self, namespace: &str) -> Value {
        let (mut object, _) = self.declare("enum", namespace);
        object["symbols"] = json!(SYMBOLS[..=self.below(SYMBOLS.len())]);
        if self.one_in(3) {
            object["default"] = json!(SYMBOLS[0]);
        }
        object
    }

    fn fixed(&mut self, namespace: &str) -> Value {
        let (mut object, _) = self.declare("fixed", namespace);
        object["size"] = json!(self.below(18));
        if self.one_in(2) {
            object["logicalType"] = json!("decimal");
            object["precision"] = json!(self.below(24));
            object["scale"] = json!(self.below(4));
        }
        object
    }

    fn record(&mut self, namespace: &str, depth: usize) -> Value {
        let (mut object, namespace) = self.declare("record", namespace);
        let start = self.below(3);
        let names = &FIELDS[start..start + self.below(6)];
        object["fields"] = names
            .iter()
            .map(|name| self.field(name, &namespace, depth))
            .collect();
        object
    }

    fn field(&mut self, name: &str, namespace: &str, depth: usize) -> Value {
        let mut field = json!({"name": name, "type": self.any_type(namespace, depth)});
        if self.one_in(3) {
            field["default"] = self.default(&field["type"]);
        }
        if self.one_in(10) {
            field["order"] = json!(self.pick(&["ascending", "DESCENDING", "ignore"]));
        }
        if self.one_in(25) {
            field["aliases"] = json!([self.pick(&["old", "older", "old", "id"])]);
        }
        self.decorate(field)
    }

    /// Most defaults fit their type.
    fn default(&mut self, target: &Value) -> Value {
        if let Some(branches) = target.as_array().filter(|branches| !branches.is_empty()) {
            let index = self.below(branches.len());
            return self.default(&branches[index]);
        }
        match label(target) {
            _ if self.one_in(12) => self.literal(),
            "null" => Value::Null,
            "boolean" => json!(false),
            "int" | "long" => json!(-7),
            "float" | "double" if self.one_in(4) => json!(self.pick(&["NaN", "-Infinity", "2.50"])),
            "float" | "double" => json!(0.25),
            "array" => json!([]),
            "map" | "record" => json!({}),
            "fixed" => json!("ÿ".repeat(target["size"].as_u64().unwrap() as usize)),
            _ => json!("NEW"),
        }
    }

    /// Changes one type, at a random depth.
    fn change(&mut self, target: &mut Value, enclosing: &str) {
        let written = target["name"]
            .as_str()
            .and_then(|name| Some(name.rsplit_once('.')?.0));
        let namespace = written
            .or_else(|| target["namespace"].as_str())
            .unwrap_or(enclosing)
            .to_owned();
        let inner: Vec<String> = match label(target) {
            "union" => (0..target.as_array().unwrap().len())
                .map(|index| format!("/{index}"))
                .collect(),
            "record" => (0..target["fields"].as_array().unwrap().len())
                .map(|index| format!("/fields/{index}/type"))
                .collect(),
            "array" => vec!["/items".to_owned()],
            "map" => vec!["/values".to_owned()],
            _ => Vec::new(),
        };
        if !inner.is_empty() && !self.one_in(3) {
            let pointer = &inner[self.below(inner.len())];
            return self.change(target.pointer_mut(pointer).unwrap(), &namespace);
        }
        if target.get("name").is_some() && self.one_in(4) {
            return self.rename(target, &namespace);
        }
        match label(target) {
            "union" => {
                let branch = self.branch(&namespace, 1);
                self.change_list(target, branch);
            }
            _ if self.one_in(8) => {
                *target = json!([target.take(), self.pick(&["null", "null", "string"])])
            }
            "record" => self.change_fields(&mut target["fields"], &namespace),
            "enum" => self.change_list(&mut target["symbols"], json!("HELD")),
            "fixed" => target["size"] = json!(self.below(18)),
            "int" | "long" | "float" if !self.one_in(4) => {
                *target = json!(self.pick(&PRIMITIVES[2..6]))
            }
            "bytes" | "string" if !self.one_in(4) => *target = json!(self.pick(&PRIMITIVES[6..])),
            _ => *target = self.any_type(&namespace, 1),
        }
    }

    fn rename(&mut self, target: &mut Value, namespace: &str) {
        let old = target["name"].as_str().unwrap().to_owned();
        match self.below(5) {
            0 => target["namespace"] = json!(self.pick(&NAMESPACES)),
            1 => target["name"] = json!(self.pick(&["Other", "Other", "map", "int", "2x", "a-b"])),
            _ => {
                target["name"] = json!(format!(
                    "{}.Renamed",
                    self.pick(&[namespace, namespace, "shop"])
                ));
                target["aliases"] = json!([old]);
            }
        }
    }

    fn change_fields(&mut self, fields: &mut Value, namespace: &str) {
        let count = fields.as_array().unwrap().len();
        if count == 0 || !self.one_in(4) {
            let name = self.pick(&["added", "extra", "old"]);
            let field = self.field(name, namespace, 1);
            return self.change_list(fields, field);
        }
        let field = &mut fields[self.below(count)];
        if !self.one_in(4) {
            field["aliases"] = json!([field["name"]]);
        }
        field["name"] = json!("renamed");
    }

    fn change_list(&mut self, list: &mut Value, new: Value) {
        let items = list.as_array_mut().unwrap();
        match self.below(4) {
            0 => items.reverse(),
            1 if !items.is_empty() => drop(items.remove(self.below(items.len()))),
            _ => items.insert(self.below(items.len() + 1), new),
        }
    }
}

fn label(schema: &Value) -> &str {
    schema
        .as_str()
        .or_else(|| schema["type"].as_str())
        .unwrap_or("union")
}
