//! A compatible version of a schema either leaves the selection of a filter as it is, or is a mismatch.

use std::sync::Arc;

use flotilla_client::{ConsumerRecord, Decoding};
use flotilla_codec::{RegisteredSchema, Schema, SchemaKey, Schemas};
use flotilla_filter::Filter;
use flotilla_types::{SchemaId, SchemaType};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::Decision;
use crate::decision_test::{record, rules};
use crate::key_subject::KeySubject;
use crate::mismatch::{self, History};

const CHANGES: usize = 1_000;
const SAMPLE_COUNT: usize = 3;

/// A type of a field, with the JSON of the same three values in it.
struct FieldType {
    declaration: &'static str,
    samples: [&'static str; SAMPLE_COUNT],
}

const NUMBERS: [&str; 3] = ["0", "1", "20"];
const TEXTS: [&str; 3] = [r#""""#, r#""NEW""#, r#""PAID""#];
const BASE64: [&str; 3] = [r#""""#, r#""TkVX""#, r#""UEFJRA==""#];
const SYMBOLS: [&str; 3] = [r#""NONE""#, r#""NEW""#, r#""PAID""#];
const OBJECTS: [&str; 3] = [r#"{"n":0}"#, r#"{"n":1}"#, r#"{"n":20}"#];

const fn of(declaration: &'static str, samples: [&'static str; 3]) -> FieldType {
    FieldType {
        declaration,
        samples,
    }
}

#[rustfmt::skip]
const AVRO: &[FieldType] = &[
    of(r#""int""#, NUMBERS),
    of(r#""long""#, NUMBERS),
    of(r#""double""#, NUMBERS),
    of(r#"["null","long"]"#, NUMBERS),
    of(r#"["long","string"]"#, NUMBERS),
    of(r#"{"type":"long","logicalType":"timestamp-millis"}"#, NUMBERS),
    of(r#""string""#, TEXTS),
    of(r#"["null","string"]"#, TEXTS),
    of(r#""bytes""#, BASE64),
    of(r#"{"type":"enum","name":"S","symbols":["NONE","NEW","PAID"]}"#, SYMBOLS),
    of(r#"{"type":"enum","name":"S","symbols":["NONE","NEW","PAID","SENT"]}"#, SYMBOLS),
    of(r#"{"type":"enum","name":"S","symbols":["NONE","NEW"],"default":"NONE"}"#, [r#""NONE""#, r#""NEW""#, r#""NONE""#]),
    of(r#"["string",{"type":"enum","name":"S","symbols":["NONE","NEW","PAID"]}]"#, [r#"{"S":"NONE"}"#, r#"{"S":"NEW"}"#, r#"{"S":"PAID"}"#]),
    of(r#"{"type":"record","name":"A","fields":[{"name":"n","type":"int"}]}"#, OBJECTS),
    of(r#"{"type":"record","name":"A","fields":[{"name":"m","type":"int","aliases":["n"]}]}"#, [r#"{"m":0}"#, r#"{"m":1}"#, r#"{"m":20}"#]),
    of(r#"[{"type":"record","name":"A","fields":[{"name":"n","type":"int"}]},{"type":"record","name":"B","fields":[{"name":"n","type":"int"},{"name":"b","type":"int"}]}]"#, OBJECTS),
    of(r#"[{"type":"record","name":"A","fields":[{"name":"n","type":"int"}]},{"type":"record","name":"B","fields":[{"name":"n","type":"int"},{"name":"b","type":"int"}]},{"type":"record","name":"C","fields":[{"name":"n","type":"int"}]}]"#, [r#"{"A":{"n":0}}"#, r#"{"A":{"n":1}}"#, r#"{"A":{"n":20}}"#]),
    of(r#"{"type":"array","items":"string"}"#, ["[]", r#"["NEW"]"#, r#"["PAID"]"#]),
    of(r#"{"type":"array","items":"bytes"}"#, ["[]", r#"["TkVX"]"#, r#"["UEFJRA=="]"#]),
];

/// The later version reads the bytes of the earlier one, so its samples are not used.
const PROTOBUF: &[FieldType] = &[
    of("int32", NUMBERS),
    of("int64", NUMBERS),
    of("optional int64", NUMBERS),
    of("bool", ["false", "true", "true"]),
    of("State", SYMBOLS),
    of("string", TEXTS),
    of("optional string", TEXTS),
    of("bytes", BASE64),
    of("repeated string", ["[]", r#"["NEW"]"#, r#"["PAID"]"#]),
    of("Part", OBJECTS),
];

const FILTERS: [&str; 14] = [
    "message.x > 10",
    "message.x == 20",
    "message.x + 1 == 21",
    "message.x < 1",
    "has(message.x) && message.x != 1",
    "has(message.x)",
    "message.x == 'PAID'",
    "message.x in ['NEW', 'SENT']",
    "message.x.startsWith('PA')",
    "message.x",
    "has(message.x.n) && message.x.n > 10",
    "'PAID' in message.x",
    "message.x.exists(item, item == 'PAID')",
    "message_type == 'shop.Order' && message.id > 0",
];

/// What a version of the schema looks like.
#[derive(Clone, Copy)]
struct Model {
    field: &'static FieldType,
    field_name: &'static str,
    type_name: &'static str,
    /// Avro: the root is a union with a branch of the same fields. Protobuf: a symbol and the field of `Part` have other names.
    has_other_change: bool,
    has_note: bool,
}

impl Model {
    fn changed(mut self, types: &'static [FieldType], rng: &mut StdRng) -> Self {
        match rng.random_range(0..10) {
            0 => self.field_name = "y",
            1 => self.type_name = "Sale",
            2 => self.has_other_change = true,
            3 => self.has_note = true,
            _ => self.field = types.choose(rng).unwrap(),
        }
        self
    }

    fn avro(self) -> String {
        let field_type: Value = serde_json::from_str(self.field.declaration).unwrap();
        let mut fields = vec![
            json!({"name": "id", "type": "int"}),
            json!({"name": self.field_name, "type": field_type, "aliases": ["x"]}),
        ];
        if self.has_note {
            fields.push(json!({"name": "note", "type": "string", "default": ""}));
        }
        let root = json!({"type": "record", "name": self.type_name, "namespace": "shop", "aliases": ["Order"], "fields": fields});
        if !self.has_other_change {
            return root.to_string();
        }
        let twin = fields
            .iter()
            .map(|field| json!({"name": field["name"], "type": "int"}));
        json!([root, {"type": "record", "name": "Twin", "fields": Vec::from_iter(twin)}])
            .to_string()
    }

    fn protobuf(self) -> String {
        let (paid, part) = if self.has_other_change {
            ("DONE", "m")
        } else {
            ("PAID", "n")
        };
        let note = if self.has_note {
            "string note = 3;"
        } else {
            ""
        };
        format!(
            r#"syntax = "proto3"; package shop; message {} {{ int32 id = 1; {} {} = 2; {note} }}
            enum State {{ NONE = 0; NEW = 1; {paid} = 2; }} message Part {{ int32 {part} = 1; }}"#,
            self.type_name, self.field.declaration, self.field_name
        )
    }

    fn json(self, format: SchemaType, sample: usize) -> String {
        let json = format!(
            r#"{{"id":1,"{}":{}}}"#,
            self.field_name, self.field.samples[sample]
        );
        if format == SchemaType::Avro && self.has_other_change {
            return format!(r#"{{"shop.{}":{json}}}"#, self.type_name);
        }
        json
    }
}

fn registered(format: SchemaType, text: &str, id: u32) -> Arc<RegisteredSchema> {
    let schema = Schema::parse(format, text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"));
    let id = SchemaId::new(id);
    Arc::new(RegisteredSchema { id, schema })
}

fn decide(filter: &str, schema: &Arc<RegisteredSchema>, mut payload: Vec<u8>) -> Decision {
    payload[1..5].copy_from_slice(&schema.id.get().to_be_bytes());
    let mut schemas = Schemas::default();
    schemas.insert(SchemaKey::Id(schema.id), Ok(Arc::clone(schema)));
    let record = ConsumerRecord {
        value: Some(payload.into()),
        ..record(b"k", b"")
    };
    let rules = rules(Decoding::Filter, Some(filter));
    Decision::of(&record, &rules, &schemas, &KeySubject::Absent)
}

fn mismatches(filter: &str, versions: &[&Arc<RegisteredSchema>]) -> Vec<String> {
    let filter = Filter::parse(filter).unwrap();
    let versions = (1..).zip(versions.iter().map(|schema| Arc::clone(schema)));
    let history = History {
        subject: "orders-value".to_owned(),
        versions: versions.collect(),
    };
    let found = mismatch::find(&Vec::from_iter(filter.field_uses()), &[history]);
    found.iter().map(ToString::to_string).collect()
}

/// Whether the selection has changed, and whether there is a mismatch. `None` if the case is of no use.
fn try_change(rng: &mut StdRng) -> Option<(bool, bool)> {
    let (format, types) =
        *[(SchemaType::Avro, AVRO), (SchemaType::Protobuf, PROTOBUF)].choose(rng)?;
    let first = Model {
        field: types.choose(rng)?,
        field_name: "x",
        type_name: "Order",
        has_other_change: false,
        has_note: false,
    };
    let second = first.changed(types, rng);
    let texts = [first, second].map(|model| match format {
        SchemaType::Avro => model.avro(),
        _ => model.protobuf(),
    });
    let earlier = registered(format, &texts[0], 1);
    let later = registered(format, &texts[1], 2);
    let filter = *FILTERS.choose(rng)?;
    let is_compatible = later.schema.incompatibilities(&earlier.schema).is_empty();
    let is_same_data = format != SchemaType::Avro || is_same_data(first.field, second.field);
    if texts[0] == texts[1]
        || !is_compatible
        || !is_same_data
        || !mismatches(filter, &[&earlier]).is_empty()
    {
        return None;
    }
    let mut has_changed = false;
    for sample in 0..SAMPLE_COUNT {
        let encode = |model: Model, schema: &RegisteredSchema| {
            let json = model.json(format, sample);
            let encoded = schema.schema.from_json(schema.id, json.as_bytes());
            encoded.unwrap_or_else(|error| panic!("{json}: {error}"))
        };
        let payload = encode(first, &earlier);
        let later_payload = match format {
            SchemaType::Avro => encode(second, &later),
            _ => payload.clone(),
        };
        let is_selected = |decision| matches!(decision, Decision::Selected { .. });
        let before = decide(filter, &earlier, payload);
        if matches!(before, Decision::Undecided(_)) {
            return None;
        }
        has_changed |= is_selected(before) != is_selected(decide(filter, &later, later_payload));
    }
    let has_mismatch = !mismatches(filter, &[&earlier, &later]).is_empty();
    assert!(
        has_mismatch || !has_changed,
        "{filter}\n{}\n{}",
        texts[0],
        texts[1]
    );
    Some((has_changed, has_mismatch))
}

/// Whether the samples of `later` are what it reads from those of `earlier`. A union has samples of only one branch.
fn is_same_data(earlier: &FieldType, later: &FieldType) -> bool {
    let lacks_paid = |field: &FieldType| field.declaration.contains("default");
    (earlier.samples == NUMBERS) == (later.samples == NUMBERS)
        && (!lacks_paid(earlier) || lacks_paid(later))
        && (earlier.declaration.contains("enum") == later.declaration.contains("enum"))
}

#[test]
fn compatible_change_keeps_the_selection_or_is_a_mismatch() {
    let seed = rand::random();
    println!("seed {seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let cases = (0..100 * CHANGES).filter_map(|_| try_change(&mut rng));
    let cases: Vec<_> = cases.take(CHANGES).collect();
    let count = |case| cases.iter().filter(|found| **found == case).count();
    let (broken, suspected) = (count((true, true)), count((false, true)));
    println!(
        "{} changes: {broken} change the selection, {suspected} others are mismatches",
        cases.len()
    );
    assert_eq!(cases.len(), CHANGES);
    assert!(broken > CHANGES / 20 && suspected < CHANGES / 4);
}

#[test]
fn mismatch_names_the_version_and_the_field() {
    let schema = |id, properties: Value| {
        let schema = json!({"type": "object", "additionalProperties": false, "properties": properties, "definitions": {"n": {"type": "integer"}}});
        registered(SchemaType::Json, &schema.to_string(), id)
    };
    let first = schema(
        1,
        json!({"total": {"$ref": "#/definitions/n"}, "state": {"enum": ["NEW"]}}),
    );
    let second = schema(
        2,
        json!({"amount": {"type": "number"}, "state": {"enum": ["NEW"]}}),
    );
    for (filter, expected) in [
        (
            "has(message.total) && message.total > 1",
            "in version 2 of subject orders-value, message.total no longer exists",
        ),
        (
            "message.totl > 1",
            "no schema of the topic has message.totl",
        ),
        (
            "message.state == 'PAID'",
            r#"message.state is never "PAID" in the schemas of the topic"#,
        ),
        (
            "message.amount == '1'",
            "message.amount is a fractional number in the schemas of the topic, but the filter expects text",
        ),
        (
            "has(message.total) ? message.total > 1 : message.amount > 1",
            "",
        ),
        ("message.state == 'NEW'", ""),
    ] {
        assert_eq!(mismatches(filter, &[&first, &second]).join("; "), expected);
    }
}

#[test]
fn decimal_with_its_own_scale_is_a_number_with_fields() {
    let text = r#"{"type":"record","name":"Row","fields":[{"name":"total","type":["null",{"type":"record",
        "name":"io.debezium.data.VariableScaleDecimal","fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}]}]}"#;
    let row = registered(SchemaType::Avro, text, 1);
    let payload = row
        .schema
        .from_json(row.id, br#"{"total":{"scale":1,"value":"Cck="}}"#)
        .unwrap();
    for filter in [
        "message.total == 250.5",
        "message.total != null && message.total > 250",
        "message.total.scale == 1 && message.total.value == 'Cck='",
    ] {
        let decision = decide(filter, &row, payload.clone());
        assert!(matches!(decision, Decision::Selected { .. }), "{filter}");
        assert_eq!(mismatches(filter, &[&row]), [""; 0]);
    }
}
