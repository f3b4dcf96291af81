//! Parsing and printing.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use proptest::prelude::*;
use prost::Message;
use prost_types::FileDescriptorProto;

use crate::limits::{PROTOBUF_SCHEMA_BYTES_MAX, PROTOBUF_SCHEMA_DEPTH_MAX};
use crate::{ParseError, Schema};

const PROTO3: &str = r#"syntax = "proto3";
package shop.v1;

import "confluent/meta.proto";
import "google/protobuf/timestamp.proto";

option java_package = "com.example";

message Order {
  reserved 8 to 9;
  reserved "old";

  option deprecated = true;

  message Line {}
  map<string, Line> lines = 2;
  optional int64 id = 1 [json_name = "ID"];
  google.protobuf.Timestamp at = 3 [(confluent.field_meta) = {
    doc: "é \"quoted\"",
    params: [
      {
        key: "k",
        value: "v"
      }
    ]
  }];

  oneof payment {
    string card = 5;
    State state = 4;
  }
}
enum State {
  NEW = 0;
  PAID = 1 [deprecated = true];
}

service Orders {
  rpc Watch (Order.Line) returns (stream Order);
}
"#;

const PROTO2: &str = r#"syntax = "proto2";

message Old {
  required bytes id = 1 [default = "\x00\xff"];

  repeated group Item = 2 {
    optional float price = 3 [default = -inf];
  }

  extensions 100 to max;
}

extend Old {
  repeated sint32 codes = 100 [packed = true];
}
"#;

const UNDEFINED_OPTIONS: &str = r#"syntax = "proto3";
package p;

option (my.file) = { a: -1.5, b: ["x \" : y", C] [q.r/s.t] { u: {} } };

message M {
  option (my.message).part.(other) = "é";

  int32 a = 1 [
    deprecated = true,
    (my.field) = -3
  ];
  map<string, M> b = 2 [(my.field) = "\xff"];

  oneof o {
    option (my.oneof) = true;

    bool c = 3;
  }
}
enum E {
  option (my.enum) = 1e100;
  A = 0 [(my.value) = 7];
}

service S {
  option (my.service) = {};

  rpc Get (M) returns (M) {
    option (my.method) = FAST;
    option (my.method) = SAFE;
  };
}
"#;

fn parse(text: &str) -> Schema {
    Schema::parse(text, &[]).unwrap()
}

fn error(text: &str) -> String {
    Schema::parse(text, &[]).unwrap_err().to_string()
}

#[test]
fn text_and_descriptor_give_the_same_canonical_text() {
    for text in [PROTO3, PROTO2] {
        let schema = parse(&format!("/* é */ {} // End", text.replace('\n', " ")));
        assert_eq!(schema.canonical_text(), text);
        assert_eq!(parse(&schema.serialized_text()).canonical_text(), text);
        let normalized = schema.normalized_text();
        assert_eq!(parse(&normalized).normalized_text(), normalized);
    }
}

#[test]
fn normalized_text_ignores_the_order_of_fields() {
    let first = parse("message M { optional M a = 1; optional int32 b = 2; }");
    let second = parse("message M { optional int32 b = 2; optional .M a = 1; }");
    assert_ne!(first.canonical_text(), second.canonical_text());
    assert_eq!(first.positioned_text(), second.positioned_text());
}

#[test]
fn explicit_map_entry_is_a_map() {
    let explicit = parse(
        "syntax = 'proto3'; message M { repeated .M.TagsEntry tags = 1;
         message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; } }",
    );
    let short = parse("syntax = 'proto3'; message M { map<string, int32> tags = 1; }");
    assert_eq!(explicit.canonical_text(), short.canonical_text());
    assert!(error("message M { option map_entry = true; }").contains("key = 1"));
}

#[test]
fn messages_keep_their_indexes_among_maps_and_groups() {
    let schema = parse(
        "message M { oneof o { group A = 9 {} } message B {} map<bool, M> c = 2; message D {}
         extensions 5; extend M { optional group E = 5 {} } optional group F = 1 {} }",
    );
    let normalized = parse(&schema.normalized_text());
    for schema in [&schema, &normalized] {
        let encoded = STANDARD.decode(schema.serialized_text()).unwrap();
        let file = FileDescriptorProto::decode(encoded.as_slice()).unwrap();
        let nested = file.message_type[0].nested_type.iter();
        let names: Vec<_> = nested.map(|message| message.name()).collect();
        assert_eq!(names, ["A", "B", "CEntry", "D", "E", "F"]);
    }
}

#[test]
fn descriptor_keeps_the_entry_of_a_map_before_a_nested_message() {
    for (syntax, label) in [("proto3", ""), ("proto2", "optional ")] {
        let short = parse(&format!(
            "syntax = '{syntax}'; message M {{ map<string, A> tags = 1; message A {{}} }}"
        ));
        assert!(short.canonical_text().contains("map<string, A> tags"));
        let explicit = parse(&short.serialized_text());
        let text = explicit.canonical_text();
        let words: Vec<_> = text.split_whitespace().collect();
        let expected = format!(
            "message M {{ repeated TagsEntry tags = 1; message TagsEntry {{ option map_entry = true; \
             {label}string key = 1; {label}A value = 2; }} message A {{}} }}"
        );
        assert!(words.join(" ").ends_with(&expected), "{text}");
        assert_eq!(parse(&text).canonical_text(), text);
        assert_eq!(explicit.normalized_text(), short.normalized_text());
        assert_ne!(explicit.positioned_text(), short.positioned_text());
        assert_eq!(explicit.incompatibilities(&short), []);
    }
}

#[test]
fn undefined_options_stay_in_the_text_only() {
    let schema = parse(UNDEFINED_OPTIONS);
    let text = schema.canonical_text();
    let lines: Vec<_> = text.lines().map(str::trim_end).collect();
    assert_eq!(lines, UNDEFINED_OPTIONS.lines().collect::<Vec<_>>());
    let normalized = schema.normalized_text();
    assert_eq!(normalized.matches("(my.").count(), 10);
    assert_eq!(parse(&normalized).normalized_text(), normalized);
    assert!(
        !parse(&schema.serialized_text())
            .canonical_text()
            .contains("my.")
    );
    let text =
        "import 'a.proto'; message N { optional p.M m = 1; extensions 2 to 3 [(range) = 1]; }";
    Schema::parse(text, &[("a.proto", UNDEFINED_OPTIONS)]).unwrap();
}

#[test]
fn defined_options_are_checked() {
    assert!(error(&with_option(" = 1")).contains("(o)"));
    let imported = "import 'confluent/meta.proto'; option (confluent.file_meta) = 1;";
    assert!(error(imported).contains("file_meta"));
    assert!(error("option java_pakage = 'a';").contains("java_pakage"));
}

#[test]
fn options_can_be_infinite_or_not_a_number() {
    let definitions = "import 'google/protobuf/descriptor.proto'; enum E { inf = 0; } message M { optional float f = 1; }
        extend google.protobuf.FileOptions { optional double d = 5000; optional M m = 5001; optional E e = 5002; }";
    for (written, printed) in [
        ("inf", "inf"),
        ("- inf", "-inf"),
        ("nan", "nan"),
        ("-nan", "nan"),
        ("1e999", "inf"),
    ] {
        let options = format!(
            "option (d) = {written}; option (m).f = {written}; option (u) = {written}; option (e) = inf;"
        );
        let schema = parse(&format!("{definitions} {options}"));
        let text = schema.canonical_text();
        for start in ["(d) =", "f:", "(u) ="] {
            assert!(text.contains(&format!("{start} {printed}")), "{text}");
        }
        assert!(text.contains("(e) = inf;"), "{text}");
    }
}

#[test]
fn normalized_text_sorts_options_by_name() {
    let schema = parse(
        "option java_package = 'p'; option (h) = 2; option (h) = 1; option go_package = 'g';",
    );
    let expected = "option go_package = \"g\";\noption (h) = 2;\noption (h) = 1;\noption java_package = \"p\";\n";
    assert!(schema.normalized_text().ends_with(expected));
}

#[test]
fn unknown_import_stands_for_references_with_other_names() {
    let text = "import 'dir/a.proto'; message M { optional A.Inner inner = 1; }";
    let references = [
        (
            "a.proto",
            "import 'b.proto'; message A { message Inner { optional B b = 1; } }",
        ),
        ("b.proto", "message B {}"),
    ];
    let schema = Schema::parse(text, &references).unwrap();
    assert!(schema.canonical_text().contains("import \"dir/a.proto\";"));
    assert_eq!(
        schema.to_json(b"\0\x0a\x02\x0a\x00", 99).unwrap(),
        r#"{"inner":{"b":{}}}"#
    );
    let text = "import 'a.proto'; import 'c.proto'; message M { optional C c = 1; }";
    let missing = Schema::parse(text, &references);
    let name = "c.proto".to_owned();
    assert_eq!(missing.unwrap_err(), ParseError::UnknownImport { name });
}

#[test]
fn built_in_types_get_their_imports() {
    let fields = "message M { map<string, google.protobuf.Timestamp> at = 1; optional .google.type.Money total = 2; }";
    let imports = "import 'google/protobuf/timestamp.proto'; import 'google/type/money.proto';";
    let complete = parse(&format!("{imports} {fields}"));
    assert_eq!(parse(fields).canonical_text(), complete.canonical_text());
    assert!(error("message M { optional google.type.Missing m = 1; }").contains("Missing"));
}

#[test]
fn last_version_of_an_import_counts_unless_it_changes_the_first() {
    let parse = |text, fields: &str| {
        let last = format!("message A {{ {fields} }}");
        let first = "message A { optional int32 a = 1; }";
        Schema::parse(text, &[("a.proto", first), ("a.proto", &last)]).unwrap()
    };
    let text = "import 'a.proto'; message M { optional A m = 1; }";
    let decode = |fields| {
        parse(text, fields)
            .to_json(b"\0\x0a\x04\x08\x05\x10\x06", 99)
            .unwrap()
    };
    assert_eq!(
        decode("optional int32 a = 1; optional int32 b = 2;"),
        r#"{"m":{"a":5,"b":6}}"#
    );
    assert_eq!(
        decode("optional sint32 a = 1; optional int32 b = 2;"),
        r#"{"m":{"a":5}}"#
    );
    let nested = "import 'a.proto'; message M { optional A.B m = 1; }";
    assert!(parse(nested, "message B {}").needs_format_level_4());
}

#[test]
fn carriage_returns_end_comments_only_in_a_file_without_line_feeds() {
    let expected = parse("message M {}").canonical_text();
    for text in ["// One\rmessage M {}\r", "// One\rtwo\nmessage M {}"] {
        assert_eq!(parse(text).canonical_text(), expected);
    }
}

#[test]
fn hidden_type_keeps_its_meaning() {
    let schema = parse(
        "package p; message A {} message B { message A {} message p {} optional .p.A a = 1; }",
    );
    assert!(schema.canonical_text().contains("optional .p.A a = 1;"));
}

#[test]
fn imports_come_from_references() {
    let text = "import 'c.proto'; message M { optional A a = 1; }";
    let descriptor = parse("message A {}").serialized_text();
    let references = [
        ("a.proto", descriptor.as_str()),
        ("b.proto", "import public 'a.proto';"),
        ("c.proto", "import public 'b.proto';"),
    ];
    Schema::parse(text, &references).unwrap();
    assert!(error(text).contains("\"c.proto\" is not among the references"));
    assert_eq!(
        parse("import 'Cargo.toml';").missing_imports(),
        ["Cargo.toml"]
    );
    let circle = [
        ("c.proto", "import 'd.proto';"),
        ("d.proto", "import 'c.proto';"),
    ];
    let circular = Schema::parse(text, &circle).unwrap_err();
    assert!(
        circular.to_string().contains("imports itself"),
        "{circular}"
    );
}

#[test]
fn errors_have_a_position() {
    assert!(
        error("// é\nmessage M {\n  optional int32 = 1;\n}").starts_with("line 3, column 18: ")
    );
    assert!(error("message M {\n  optional Missing m = 1;\n}").starts_with("line 2, column 12: "));
}

#[test]
fn editions_are_refused_by_name() {
    for text in [
        "// New\nedition = \"2023\";".to_owned(),
        STANDARD.encode(b"\x62\x08editions"),
    ] {
        assert_eq!(Schema::parse(&text, &[]).unwrap_err(), ParseError::Editions);
    }
}

#[test]
fn descriptor_with_unknown_syntax_is_refused() {
    assert!(error(&STANDARD.encode(b"\x62\x06proto4")).contains("neither proto2 nor proto3"));
}

#[test]
fn deepest_schema_fits_the_stack() {
    let depth = PROTOBUF_SCHEMA_DEPTH_MAX;
    parse(&("message M {".repeat(depth) + &"}".repeat(depth)));
    parse(&with_option(&format!(
        " = {}{}",
        "{ m ".repeat(depth - 1) + "{",
        "}".repeat(depth)
    )));
    let long = 20_000;
    parse(&format!(
        "{}option go_package = '{}';",
        "\n".repeat(long),
        "é".repeat(long)
    ));
    parse(&with_option(&format!(" = {{ s: '{}' }}", "é".repeat(long))));
}

#[test]
fn schemas_beyond_the_limits_are_refused() {
    let ranges: Vec<_> = (1..2_000).map(|number| number.to_string()).collect();
    for text in [
        " ".repeat(PROTOBUF_SCHEMA_BYTES_MAX + 1),
        "message M {".repeat(10_000),
        with_option(&format!(
            " = {{{}{}}}",
            "m <".repeat(10_000),
            ">".repeat(10_000)
        )),
        with_option(&format!("{} = {{}}", ".m".repeat(10_000))),
        format!("package {};", "p".repeat(1_000)),
        format!("message M {{ reserved {}; }}", ranges.join(",")),
        format!(
            "message M {{ extensions {} [a = '{}']; }}",
            ranges[..900].join(","),
            "a".repeat(2_000)
        ),
    ] {
        let error = Schema::parse(&text, &[]).unwrap_err();
        assert!(matches!(error, ParseError::Limit { .. }), "{error}");
    }
}

fn with_option(rest: &str) -> String {
    format!(
        "import 'google/protobuf/descriptor.proto'; message M {{ optional M m = 1; optional string s = 2; }}
         extend google.protobuf.FileOptions {{ optional M o = 5000; }} option (o){rest};"
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn damaged_schema_is_refused_or_stable(text in prop::sample::select(&[PROTO2, PROTO3, UNDEFINED_OPTIONS][..]), index: prop::sample::Index, byte in 0..128_u8) {
        let damage = |mut bytes: Vec<u8>| {
            *index.get_mut(&mut bytes) = byte;
            bytes
        };
        let descriptor = STANDARD.decode(parse(text).serialized_text()).unwrap();
        for text in [String::from_utf8_lossy(&damage(text.into())).into_owned(), STANDARD.encode(damage(descriptor))] {
            if let Ok(schema) = Schema::parse(&text, &[]) {
                let canonical = schema.canonical_text();
                prop_assert_eq!(parse(&canonical).canonical_text(), canonical);
            }
        }
    }
}
