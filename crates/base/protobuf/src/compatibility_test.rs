//! The verdict for each kind of change.

use crate::Schema;

/// The rules that a change breaks.
fn broken_rules(writer: &str, reader: &str, references: [&str; 2]) -> String {
    let writer = Schema::parse(writer, &[("r.proto", references[0])]).unwrap();
    let reader = Schema::parse(reader, &[("r.proto", references[1])]).unwrap();
    let messages = reader
        .incompatibilities(&writer)
        .into_iter()
        .map(|found| found.to_string());
    let rules: Vec<_> = messages
        .map(|message| message.split(':').next().unwrap().to_owned())
        .collect();
    rules.join(" ")
}

#[test]
fn changes_of_fields_follow_the_rules() {
    #[rustfmt::skip]
    let cases = [
        ("int32 a = 1; string b = 2;", "bool renamed = 1; M c = 3;", ""),
        ("E a = 1; enum E { A = 0; }", "uint64 a = 1;", ""),
        ("optional string a = 1;", "repeated bytes a = 1;", ""),
        ("map<int32, M> a = 1;", "map<int64, M> b = 1;", ""),
        ("map<int32, M> a = 1;", "", ""),
        ("int32 a = 1;", "sint32 a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("float a = 1;", "double a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("map<int32, int32> a = 1;", "map<int32, string> a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("bytes a = 1;", "M a = 1;", "FIELD_KIND_CHANGED"),
        ("M a = 1;", "N a = 1; message N {}", "FIELD_NAMED_TYPE_CHANGED"),
        ("optional int32 a = 1;", "repeated int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"),
        ("message N {}", "", "MESSAGE_REMOVED"),
        ("message N { M a = 1; }", "message N { bool a = 1; }", "FIELD_KIND_CHANGED"),
        ("M a = 1;", "oneof o { M a = 1; M b = 2; }", ""),
        ("oneof o { M a = 1; M b = 2; }", "", ""),
        ("oneof o { M a = 1; M b = 2; }", "M a = 1; oneof p { M b = 2; }", ""),
        ("oneof o { M a = 1; M b = 2; }", "oneof o { M a = 1; }", "ONEOF_FIELD_REMOVED"),
        ("M a = 1; optional M b = 2;", "oneof o { M a = 1; M b = 2; }", "MULTIPLE_FIELDS_MOVED_TO_ONEOF"),
        ("M a = 1; oneof o { M b = 2; }", "oneof o { M a = 1; M b = 2; }", "FIELD_MOVED_TO_EXISTING_ONEOF"),
    ];
    let file = |fields| format!("syntax = 'proto3'; message M {{ {fields} }}");
    for (writer, reader, rules) in cases {
        assert_eq!(
            broken_rules(&file(writer), &file(reader), ["", ""]),
            rules,
            "{writer} to {reader}"
        );
    }
}

#[test]
fn changes_of_files_follow_the_rules() {
    let required = "message M { required int32 a = 1; }";
    for (writer, reader, rules) in [
        ("message M {}", required, "REQUIRED_FIELD_ADDED"),
        (required, "message M {}", "REQUIRED_FIELD_REMOVED"),
        ("package a;", "package b;", "PACKAGE_CHANGED"),
        (
            "message M {} message N {}",
            "message N {} message O {} message M {}",
            "",
        ),
    ] {
        assert_eq!(
            broken_rules(writer, reader, ["", ""]),
            rules,
            "{writer} to {reader}"
        );
    }
}

#[test]
fn only_used_messages_of_references_are_compared() {
    let text = "import 'r.proto'; message M { optional R r = 1; }";
    let before = "message R { optional int32 a = 1; } message Unused {}";
    let after = "message R { optional string a = 1; }";
    assert_eq!(
        broken_rules(text, text, [before, after]),
        "FIELD_SCALAR_KIND_CHANGED"
    );
}
