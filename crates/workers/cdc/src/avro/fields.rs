//! Compares what the fields of two Avro schemas mean. Equal encodings do not prove that: a `long` can count any unit.

use serde_json::Value;

/// Whether fields have the same names, scales and semantic types. A semantic type that only one schema names is no difference,
/// because converters can leave these out. The schemas must have the same encoding.
pub(super) fn have_same_meaning(first: &Value, second: &Value) -> bool {
    if let (Value::Array(first), Value::Array(second)) = (first, second) {
        let mut pairs = first.iter().zip(second);
        return pairs.all(|(first, second)| have_same_meaning(first, second));
    }
    if let (Value::Array(first), Value::Array(second)) = (&first["fields"], &second["fields"]) {
        let mut pairs = first.iter().zip(second);
        return pairs.all(|(first, second)| {
            first["name"] == second["name"] && have_same_meaning(&first["type"], &second["type"])
        });
    }
    let scale = |schema: &Value| schema["scale"].as_u64().unwrap_or(0);
    let agrees =
        |name: &str| first[name].is_null() || second[name].is_null() || first[name] == second[name];
    let has_same_items =
        |name: &str| first[name].is_null() || have_same_meaning(&first[name], &second[name]);
    scale(first) == scale(second)
        && ["connect.name", "logicalType"].into_iter().all(agrees)
        && ["items", "values"].into_iter().all(has_same_items)
}

/// The fields of a key for a message, as in `id int, day io.debezium.time.Date`.
pub(crate) fn key_fields(text: &str) -> String {
    let schema: Value = serde_json::from_str(text).unwrap_or_default();
    let Some(fields) = schema["fields"].as_array() else {
        return type_name(&schema);
    };
    let fields = fields.iter().map(|field| {
        let name = field["name"].as_str().unwrap_or_default();
        format!("{name} {}", type_name(&field["type"]))
    });
    Vec::from_iter(fields).join(", ")
}

fn type_name(schema: &Value) -> String {
    match schema {
        Value::String(name) => name.clone(),
        Value::Array(types) => Vec::from_iter(types.iter().map(type_name)).join(" or "),
        Value::Object(properties) => {
            match (properties.get("scale"), properties.get("connect.name")) {
                (Some(scale), _) => format!("decimal with scale {scale}"),
                (None, Some(name)) => type_name(name),
                (None, None) => type_name(&schema["type"]),
            }
        }
        _ => "of another format".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn key(name: &str, field_type: &Value) -> Value {
        json!({"type": "record", "name": "Key", "fields": [{"name": name, "type": field_type}]})
    }

    #[test]
    fn only_names_scales_and_semantic_types_change_the_meaning() {
        let millis = json!({"type": "long", "connect.name": "io.debezium.time.Timestamp"});
        let micros = json!({"type": "long", "connect.name": "io.debezium.time.MicroTimestamp"});
        let with_default = json!({"type": "long", "connect.default": 0});
        let cents = json!(["null", {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}]);
        let wider = json!(["null", {"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": 2}]);
        let finer = json!(["null", {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 4}]);
        for (first, second, expected) in [
            (&millis, &json!("long"), true),
            (&with_default, &json!("long"), true),
            (&cents, &wider, true),
            (&millis, &micros, false),
            (&cents, &finer, false),
        ] {
            let found = have_same_meaning(&key("id", first), &key("id", second));
            assert_eq!(found, expected, "{first} {second}");
        }
        assert!(!have_same_meaning(&key("id", &millis), &key("at", &millis)));
        assert_eq!(
            key_fields(&key("id", &cents).to_string()),
            "id null or decimal with scale 2"
        );
    }
}
