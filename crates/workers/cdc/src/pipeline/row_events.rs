//! Events that are rows instead of changes, as Debezium's `ExtractNewRecordState` makes them.

use bytes::Bytes;
use flotilla_cdc_config::{DeletedRows, EventField, RowEvents};
use flotilla_json::{Node, NodeKind, quoted, unquoted};

use crate::event::{Event, EventError};
use crate::json::read_event;

/// The name of the field that marks deleted rows.
const DELETED: &str = "__deleted";

/// Replaces the events of one change with those of its row. Those without a row, such as that of a truncated table, are left
/// out.
pub(crate) fn rows(settings: &RowEvents, events: Vec<Event>) -> Result<Vec<Event>, EventError> {
    let rows = events.into_iter().map(|event| row(settings, event));
    rows.filter_map(Result::transpose).collect()
}

fn row(settings: &RowEvents, mut event: Event) -> Result<Option<Event>, EventError> {
    let Some(value) = event.value.take() else {
        let operation = settings
            .headers
            .iter()
            .filter(|header| header.part.is_none() && header.field == "op");
        event
            .headers
            .extend(operation.map(|header| (header.name.clone(), Some(Bytes::from_static(b"d")))));
        return Ok((settings.deleted == DeletedRows::MarkedWithTombstone).then_some(event));
    };
    let text = std::str::from_utf8(&value).ok();
    let change = text.and_then(read_event).and_then(Change::new);
    let change = change.ok_or_else(|| EventError("the event has no row".to_owned()))?;
    let operation = change.payload.get("op").map(Node::unquoted);
    let (row, is_deleted) = match (operation.as_deref(), settings.deleted) {
        (Some("t"), _) | (Some("d"), DeletedRows::Nothing) => return Ok(None),
        (Some("d"), DeletedRows::Tombstone) => (None, true),
        (Some("d"), DeletedRows::Marked | DeletedRows::MarkedWithTombstone) => {
            (change.payload.get("before"), true)
        }
        _ => (change.payload.get("after"), false),
    };
    for header in &settings.headers {
        if let Some(value) = change.field(header) {
            event.headers.push((header.name.clone(), plain(value)));
        }
    }
    event.value = row.map(|row| change.written(settings, row, is_deleted));
    Ok(Some(event))
}

/// The value of an event, with its schema if it has one.
struct Change<'a> {
    payload: Node<'a>,
    schema: Option<Node<'a>>,
}

impl<'a> Change<'a> {
    fn new(value: Node<'a>) -> Option<Self> {
        let schema = value
            .get("schema")
            .filter(|schema| matches!(schema.kind, NodeKind::Object(_)));
        let payload = if schema.is_some() {
            value.get("payload")?.clone()
        } else {
            value.clone()
        };
        let is_change = payload.get("after").is_some();
        is_change.then(|| Self {
            schema: schema.cloned(),
            payload,
        })
    }

    fn field(&self, field: &EventField) -> Option<&Node<'a>> {
        let part = field.part.as_ref().and_then(|part| self.payload.get(part));
        part.and_then(|part| part.get(&field.field))
            .or_else(|| self.payload.get(&field.field))
    }

    fn written(&self, settings: &RowEvents, row: &Node<'_>, is_deleted: bool) -> Bytes {
        let is_marked = matches!(
            settings.deleted,
            DeletedRows::Marked | DeletedRows::MarkedWithTombstone
        );
        let mut fields = Vec::new();
        if is_marked {
            fields.push(format!("\"{DELETED}\":\"{is_deleted}\""));
        }
        let added = settings
            .fields
            .iter()
            .filter_map(|field| Some((field, self.field(field)?)));
        fields
            .extend(added.map(|(field, value)| format!("{}:{}", quoted(&field.name), value.text)));
        let row = with_fields(row, &fields);
        Bytes::from(match self.row_schema(settings, is_marked) {
            Some(schema) => format!("{{\"schema\":{schema},\"payload\":{row}}}"),
            None => row,
        })
    }

    /// The schema of `after`, with those of the other fields.
    fn row_schema(&self, settings: &RowEvents, is_marked: bool) -> Option<String> {
        let schema = self.schema.as_ref()?;
        let after = field_schema(schema, "after")?;
        let mut added = Vec::new();
        if is_marked {
            added.push(format!(
                "{{\"type\":\"string\",\"optional\":true,\"field\":\"{DELETED}\"}}"
            ));
        }
        for field in &settings.fields {
            let part = field
                .part
                .as_ref()
                .and_then(|part| field_schema(schema, part));
            let found = part.and_then(|part| field_schema(part, &field.field));
            if let Some(found) = found.or_else(|| field_schema(schema, &field.field)) {
                let name = format!("\"optional\":true,\"field\":{}", quoted(&field.name));
                added.push(without(
                    found,
                    &["\"optional\"", "\"default\"", "\"field\""],
                    name,
                ));
            }
        }
        let fields = after.get("fields")?;
        let fields = fields.text.strip_suffix(']')?.trim_end();
        let separator = if fields == "[" || added.is_empty() {
            ""
        } else {
            ","
        };
        let fields = format!("\"fields\":{fields}{separator}{}]", added.join(","));
        Some(without(after, &["\"fields\"", "\"field\""], fields))
    }
}

/// The schema of a field of a struct, within the schema of the struct.
fn field_schema<'a>(schema: &'a Node<'a>, name: &str) -> Option<&'a Node<'a>> {
    let NodeKind::Array(fields) = &schema.get("fields")?.kind else {
        return None;
    };
    let is_field = |schema: &&Node<'_>| {
        schema
            .get("field")
            .is_some_and(|field| unquoted(field.text) == name)
    };
    fields.iter().find(is_field)
}

/// The object with other fields in place of some. The names have quotes.
fn without(object: &Node<'_>, names: &[&str], others: String) -> String {
    let NodeKind::Object(fields) = &object.kind else {
        return object.text.to_owned();
    };
    let fields = fields.iter().filter(|(name, _)| !names.contains(name));
    let fields = fields.map(|(name, value)| format!("{name}:{}", value.text));
    let fields: Vec<_> = fields.chain([others]).collect();
    format!("{{{}}}", fields.join(","))
}

/// A row with more fields. A deleted row without a replica identity has no columns.
fn with_fields(row: &Node<'_>, fields: &[String]) -> String {
    let columns = match &row.kind {
        NodeKind::Object(columns) if !columns.is_empty() => {
            row.text.strip_suffix('}').unwrap_or_default()
        }
        _ => "{",
    };
    let separator = if columns == "{" || fields.is_empty() {
        ""
    } else {
        ","
    };
    format!("{columns}{separator}{}}}", fields.join(","))
}

/// A header, which is text without quotes.
fn plain(value: &Node<'_>) -> Option<Bytes> {
    match value.kind {
        NodeKind::Null => None,
        NodeKind::Text => Some(Bytes::from(value.unquoted())),
        _ => Some(Bytes::copy_from_slice(value.text.as_bytes())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INSERT: &str = r#"{"before":null,"after":{"id":1,"x":{"a":[[[[[[{"b":"]"}]]]]]]}},"source":{"ts_ms":5,"table":"t"},"op":"c"}"#;
    const DELETE: &str =
        r#"{"before":{"id":1},"after":null,"source":{"ts_ms":5,"table":"t"},"op":"d"}"#;
    const TRUNCATE: &str =
        r#"{"before":null,"after":null,"source":{"ts_ms":5,"table":"t"},"op":"t"}"#;

    fn settings(deleted: DeletedRows) -> RowEvents {
        let field = |part: Option<&str>, field: &str, name: &str| EventField {
            part: part.map(str::to_owned),
            field: field.to_owned(),
            name: name.to_owned(),
        };
        RowEvents {
            deleted,
            fields: vec![
                field(Some("source"), "ts_ms", "__at"),
                field(Some("source"), "missing", "__missing"),
            ],
            headers: vec![
                field(None, "op", "__op"),
                field(Some("source"), "table", "__table"),
            ],
        }
    }

    fn event(value: Option<&str>) -> Event {
        Event {
            topic: "t".to_owned(),
            key: None,
            value: value.map(|value| Bytes::copy_from_slice(value.as_bytes())),
            headers: Vec::new(),
            timestamp_ms: None,
            partition: None,
            avro: Default::default(),
        }
    }

    fn values(deleted: DeletedRows, events: &[Option<&str>]) -> Vec<Option<String>> {
        let events = events.iter().map(|value| event(*value)).collect();
        let rows = rows(&settings(deleted), events).unwrap();
        let text = |value: Bytes| String::from_utf8(value.to_vec()).unwrap();
        rows.into_iter()
            .map(|event| event.value.map(text))
            .collect()
    }

    #[test]
    fn flattened_event_contains_the_new_row() {
        let expected = r#"{"id":1,"x":{"a":[[[[[[{"b":"]"}]]]]]]},"__at":5}"#;
        assert_eq!(
            values(DeletedRows::Tombstone, &[Some(INSERT)]),
            [Some(expected.to_owned())]
        );
        let rows = rows(&settings(DeletedRows::Tombstone), vec![event(Some(INSERT))]).unwrap();
        let header = |name: &str, value: &'static str| (name.to_owned(), Some(Bytes::from(value)));
        assert_eq!(
            rows[0].headers,
            [header("__op", "c"), header("__table", "t")]
        );
        assert_eq!(values(DeletedRows::Tombstone, &[Some(TRUNCATE)]), []);
        let other = rows_of_other_events();
        assert!(other.is_err());
    }

    fn rows_of_other_events() -> Result<Vec<Event>, EventError> {
        rows(&settings(DeletedRows::Tombstone), vec![event(Some("{}"))])
    }

    #[test]
    fn a_deleted_row_has_one_of_four_forms() {
        let events = [Some(DELETE), None];
        let marked = Some(r#"{"id":1,"__deleted":"true","__at":5}"#.to_owned());
        for (deleted, expected) in [
            (DeletedRows::Nothing, vec![]),
            (DeletedRows::Tombstone, vec![None]),
            (DeletedRows::Marked, vec![marked.clone()]),
            (DeletedRows::MarkedWithTombstone, vec![marked, None]),
        ] {
            assert_eq!(values(deleted, &events), expected, "{deleted:?}");
        }
    }

    #[test]
    fn flattened_event_has_the_row_schema() {
        let row = r#"{"type":"struct","fields":[{"type":"int32","optional":false,"field":"id"}],"optional":true,"name":"t.Value","field":"after"}"#;
        let source = r#"{"type":"struct","fields":[{"type":"int64","optional":false,"field":"ts_ms"}],"optional":false,"field":"source"}"#;
        let schema = format!(
            r#"{{"type":"struct","fields":[{row},{source}],"optional":false,"name":"t.Envelope"}}"#
        );
        let value = format!(r#"{{"schema":{schema},"payload":{INSERT}}}"#);
        let values = values(DeletedRows::Marked, &[Some(&value)]);
        let value: serde_json::Value = serde_json::from_str(values[0].as_ref().unwrap()).unwrap();
        let expected = serde_json::json!({"type": "struct", "optional": true, "name": "t.Value", "fields": [
            {"type": "int32", "optional": false, "field": "id"},
            {"type": "string", "optional": true, "field": "__deleted"},
            {"type": "int64", "optional": true, "field": "__at"},
        ]});
        assert_eq!(value["schema"], expected);
        assert_eq!(value["payload"]["__deleted"], "false");
    }
}
