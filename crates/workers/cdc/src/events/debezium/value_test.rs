//! Values in the modes and types for which there are no recorded events.

use std::sync::Arc;

use flotilla_cdc_config::{
    BinaryMode, DecimalMode, HstoreMode, IntervalMode, TimeMode, ValueModes,
};
use flotilla_postgres::{TypeDefinition, TypeKind};
use serde_json::{Value, json};

use super::value_type::ValueType;

const MODES: ValueModes = ValueModes {
    decimal: DecimalMode::Precise,
    time: TimeMode::Adaptive,
    binary: BinaryMode::Bytes,
    interval: IntervalMode::Numeric,
    hstore: HstoreMode::Json,
    placeholder: String::new(),
    null_is_default: true,
    chain_replaces_null: false,
    has_unknown_types: false,
};

fn definition(name: &str) -> TypeDefinition {
    let is_extension = matches!(name, "hstore" | "geometry" | "vector");
    TypeDefinition {
        id: 0,
        schema: if is_extension { "public" } else { "pg_catalog" }.to_owned(),
        name: name.to_owned(),
        kind: match name {
            "money" => TypeKind::Money { scale: 2 },
            _ => TypeKind::Base,
        },
    }
}

fn written(modes: &ValueModes, name: &str, modifier: i32, text: &str) -> Value {
    let mut out = Vec::new();
    let value_type = ValueType::of(&definition(name), modifier, modes).unwrap();
    value_type.write(text, &mut out).unwrap();
    serde_json::from_slice(&out).unwrap()
}

#[test]
fn times_have_the_unit_of_the_mode() {
    let (date, time, timestamp) = (
        "2024-02-29",
        "12:30:45.123456",
        "2024-02-29 12:30:45.123456",
    );
    let known = [
        (
            TimeMode::Adaptive,
            [
                json!(19_782),
                json!(45_045_123_456_i64),
                json!(1_709_209_845_123_456_i64),
            ],
        ),
        (
            TimeMode::Connect,
            [
                json!(19_782),
                json!(45_045_123),
                json!(1_709_209_845_123_i64),
            ],
        ),
        (
            TimeMode::Nanoseconds,
            [
                json!(19_782),
                json!(45_045_123_456_000_i64),
                json!(1_709_209_845_123_456_000_i64),
            ],
        ),
        (
            TimeMode::IsoString,
            [
                json!("2024-02-29Z"),
                json!("12:30:45.123456Z"),
                json!("2024-02-29T12:30:45.123456Z"),
            ],
        ),
    ];
    for (mode, expected) in known {
        let modes = ValueModes {
            time: mode,
            ..MODES
        };
        let values = [("date", date), ("time", time), ("timestamp", timestamp)];
        assert_eq!(
            values.map(|(name, text)| written(&modes, name, -1, text)),
            expected,
            "{mode:?}"
        );
    }
    let modes = ValueModes {
        time: TimeMode::AdaptiveMicroseconds,
        ..MODES
    };
    assert_eq!(written(&modes, "time", 3, "00:00:01.5"), 1_500_000);
    assert_eq!(
        written(&modes, "timestamp", 3, "1970-01-01 00:00:01.5"),
        1500
    );
}

#[test]
fn infinite_times_map_to_java_limits() {
    let iso = ValueModes {
        time: TimeMode::IsoString,
        ..MODES
    };
    assert_eq!(written(&MODES, "timestamp", -1, "-infinity"), i64::MIN);
    assert_eq!(
        written(&MODES, "timestamp", 3, "infinity"),
        9_223_372_036_825_200_000_i64
    );
    assert_eq!(
        written(&iso, "timestamp", -1, "-infinity"),
        "-292275055-05-16T23:00:00Z"
    );
    assert_eq!(written(&iso, "date", -1, "infinity"), "+5877611-06-21Z");
    assert_eq!(written(&iso, "date", -1, "-infinity"), "-5877611-06-22Z");
    assert_eq!(written(&MODES, "timestamptz", -1, "-infinity"), "-infinity");
}

#[test]
fn zones_are_converted_to_utc() {
    let known = [
        ("timetz", -1, "24:00:00+00", "24:00:00Z"),
        ("timetz", -1, "00:30:00+02", "22:30:00Z"),
        (
            "timestamptz",
            3,
            "2024-02-29 23:30:00.5-05:30",
            "2024-03-01T05:00:00.500Z",
        ),
        (
            "timestamptz",
            0,
            "0044-03-15 10:00:00+00 BC",
            "-0043-03-15T10:00:00Z",
        ),
    ];
    for (name, modifier, text, expected) in known {
        assert_eq!(written(&MODES, name, modifier, text), expected, "{text}");
    }
}

#[test]
fn numbers_and_bytes_have_the_form_of_the_mode() {
    let text = ValueModes {
        decimal: DecimalMode::String,
        binary: BinaryMode::Hex,
        ..MODES
    };
    let float = ValueModes {
        decimal: DecimalMode::Double,
        binary: BinaryMode::Base64UrlSafe,
        ..MODES
    };
    let known = [
        (&MODES, "money", "$1,234.50", json!("AeI6")),
        (&text, "money", "-$1,234.50", json!("-1234.50")),
        (&float, "money", "$1,234.50", json!(1234.5)),
        (&text, "numeric", "Infinity", json!("POSITIVE_INFINITY")),
        (&float, "numeric", "NaN", json!("NaN")),
        (&text, "bytea", "\\xfbff", json!("fbff")),
        (&float, "bytea", "\\xfbff", json!("-_8=")),
        (&MODES, "varbit", "100000001", json!("AQE=")),
        (&MODES, "varbit", "000", json!("")),
    ];
    for (modes, name, text, expected) in known {
        assert_eq!(written(modes, name, -1, text), expected, "{name} {text}");
    }
}

#[test]
fn money_is_read_in_any_locale() {
    let modes = ValueModes {
        decimal: DecimalMode::String,
        ..MODES
    };
    for (scale, text, expected) in [
        (2, "-1.234,56 €", "-1234.56"),
        (2, "($0.05)", "-0.05"),
        (2, "CHF- 1’234.50", "-1234.50"),
        (2, "1\u{202f}234,56 руб.", "1234.56"),
        (2, "R$ 92.233.720.368.547.758,07", "92233720368547758.07"),
        (0, "￥1,234", "1234.00"),
        (3, "د.ك. 1,234.567-", "-1234.567"),
    ] {
        let money = TypeDefinition {
            kind: TypeKind::Money { scale },
            ..definition("money")
        };
        let mut out = Vec::new();
        let value_type = ValueType::of(&money, -1, &modes).unwrap();
        value_type.write(text, &mut out).unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), format!("\"{expected}\""));
    }
}

#[test]
fn geometric_values_have_coordinates_or_well_known_binary() {
    let shape = |wkb: &str, extensions| json!({"wkb": wkb, "srid": null, "extensions": extensions});
    let point = json!({"x": 1.0, "y": 2.0, "wkb": "AQEAAAAAAAAAAADwPwAAAAAAAABA", "srid": null});
    let line = "AQIAAAACAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAPA/AAAAAAAAAEA=";
    let known = [
        (
            "lseg",
            "[(0,0),(1,2)]",
            shape(line, json!({"type": "lseg"})),
        ),
        (
            "path",
            "[(0,0),(1,2)]",
            shape(line, json!({"type": "path", "closed": "false"})),
        ),
        (
            "path",
            "((0,0),(1,2))",
            shape(line, json!({"type": "path", "closed": "true"})),
        ),
        (
            "box",
            "(1,1),(0,0)",
            shape(
                "AQMAAAABAAAABQAAAAAAAAAAAPA/AAAAAAAA8D8AAAAAAADwPwAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA8D8AAAAAAADwPwAAAAAAAPA/",
                json!({"type": "box"}),
            ),
        ),
        (
            "polygon",
            "((0,0),(1,0),(0,1))",
            shape(
                "AQMAAAABAAAABAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAADwPwAAAAAAAAAAAAAAAAAAAAAAAAAAAADwPwAAAAAAAAAAAAAAAAAAAAA=",
                json!({"type": "polygon"}),
            ),
        ),
        (
            "circle",
            "<(1,2),3>",
            json!({"center": point, "radius": 3.0}),
        ),
        ("line", "{1,-1,0.5}", json!({"a": 1.0, "b": -1.0, "c": 0.5})),
        ("vector", "[1,2.5]", json!([1.0, 2.5])),
        (
            "geometry",
            "0101000020E6100000000000000000F03F0000000000000040",
            json!({"wkb": "AQEAACDmEAAAAAAAAAAA8D8AAAAAAAAAQA==", "srid": 4326, "extensions": null}),
        ),
    ];
    for (name, text, expected) in known {
        assert_eq!(written(&MODES, name, -1, text), expected, "{name}");
    }
}

#[test]
fn hstore_can_be_an_object() {
    let modes = ValueModes {
        hstore: HstoreMode::Map,
        ..MODES
    };
    assert_eq!(
        written(&modes, "hstore", -1, r#""a"=>"1", "b"=>NULL"#),
        json!({"a": "1", "b": null})
    );
}

/// Every type must be able to write the fallback for its unknown values, and describe itself.
#[test]
fn all_types_have_a_fallback_and_a_schema() {
    let names = [
        "bool",
        "int2",
        "int4",
        "int8",
        "float4",
        "float8",
        "numeric",
        "money",
        "text",
        "json",
        "bytea",
        "bit",
        "varbit",
        "date",
        "time",
        "timestamp",
        "timetz",
        "timestamptz",
        "interval",
        "point",
        "box",
        "lseg",
        "path",
        "polygon",
        "circle",
        "line",
        "hstore",
        "geometry",
        "vector",
    ];
    for name in names {
        let value_type = ValueType::of(&definition(name), -1, &MODES).unwrap();
        let array = TypeDefinition {
            name: format!("_{name}"),
            kind: TypeKind::Array {
                element: Arc::new(definition(name)),
                delimiter: ',',
            },
            ..definition(name)
        };
        let array = ValueType::of(&array, -1, &MODES);
        for value_type in [Some(value_type), array].into_iter().flatten() {
            let mut out = Vec::new();
            value_type.write(value_type.fallback(), &mut out).unwrap();
            serde_json::from_slice::<Value>(&out).unwrap();
            assert!(value_type.schema().contains_key("type"), "{name}");
        }
    }
}
