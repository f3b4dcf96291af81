//! The schemas directly inside another one.

use serde_json::Value;

use crate::draft::Draft;
use crate::keywords::Keyword;
use crate::pointer::join;

/// A schema inside another one.
pub(crate) struct Subschema<'a> {
    pub(crate) keyword: &'a str,
    pub(crate) at: String,
    pub(crate) schema: &'a Value,
}

/// The schemas under the keywords of `schema`, which is at `at`. Definitions are among them.
pub(crate) fn subschemas<'a>(schema: &'a Value, at: &str, draft: Draft) -> Vec<Subschema<'a>> {
    let mut found = Vec::new();
    let Value::Object(keywords) = schema else {
        return found;
    };
    for (keyword, value) in keywords {
        let mut add = |at: String, schema: &'a Value| {
            found.push(Subschema {
                keyword,
                at,
                schema,
            });
        };
        let at = || join(at, keyword);
        match (Keyword::of(keyword, draft), value) {
            (Keyword::Schema | Keyword::UnusedSchema, schema) => add(at(), schema),
            (Keyword::Schemas | Keyword::SchemaOrSchemas, Value::Array(schemas)) => {
                let at = at();
                for (index, schema) in schemas.iter().enumerate() {
                    add(join(&at, index), schema);
                }
            }
            (Keyword::SchemaOrSchemas, schema) => add(at(), schema),
            (
                Keyword::SchemaMap
                | Keyword::PatternMap
                | Keyword::Dependencies
                | Keyword::UnusedSchemaMap,
                Value::Object(schemas),
            ) => {
                let at = at();
                for (name, schema) in schemas {
                    add(join(&at, name), schema);
                }
            }
            _ => {}
        }
    }
    found
}
