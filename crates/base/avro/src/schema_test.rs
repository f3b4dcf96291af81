//! Parsing and printing.

use proptest::prelude::*;

use crate::generator_test::{Generator, Source};
use crate::limits::AVRO_SCHEMA_BYTES_MAX;
use crate::{ParseError, Schema};

/// Single quotes stand for double quotes.
pub(crate) fn quoted(text: &str) -> String {
    text.replace('\'', "\"")
}

pub(crate) fn schema(text: &str) -> Schema {
    Schema::parse(&quoted(text), &[]).unwrap()
}

/// The text of a record with the name `R`.
pub(crate) fn record(fields: &str) -> String {
    quoted(&format!(
        "{{'type':'record','name':'R','fields':[{fields}]}}"
    ))
}

#[test]
fn canonical_text_is_that_of_java() {
    let written = schema(
        "{'z': 1e3, 'aliases': ['shop.Old'], 'name': 'shop.Order', 'a': {'y': 1, 'x': 2}, 'type': 'record', 'fields': [
            {'default': 'NaN', 'order': 'ascending', 'type': {'type': 'double'}, 'name': 'price', 'doc': 'a\\u001fb'},
            {'name': 'next', 'type': ['null', 'shop.Order']}, // recursive
            {'name': 'id', 'type': {'type': 'fixed', 'name': 'Id', 'namespace': '', 'size': 2}}]}",
    );
    let start = quoted(
        "{'type':'record','name':'Order','namespace':'shop','fields':[\
         {'name':'price','type':'double','doc':'a\\u001Fb','default':'NaN'},{'name':'next','type':['null','Order']},\
         {'name':'id','type':{'type':'fixed','name':'Id','namespace':'','size':2}}],",
    );
    let canonical = quoted("'z':1000.0,'a':{'y':1,'x':2},'aliases':['Old']}");
    let normalized = quoted("'a':{'x':2,'y':1},'z':1000.0,'aliases':['Old']}");
    assert_eq!(written.canonical_text(), format!("{start}{canonical}"));
    assert_eq!(written.normalized_text(), format!("{start}{normalized}"));
    assert_eq!(written.name(), Some("shop.Order"));
}

#[test]
fn logical_type_that_is_no_string_does_not_change_the_encoding() {
    let plain = schema("'int'");
    assert!(plain.same_encoding(&schema("{'type':'int','logicalType':{'b':1,'a':2}}")));
    assert!(!plain.same_encoding(&schema("{'type':'int','logicalType':'date'}")));
}

#[test]
fn references_are_printed_by_name_and_may_repeat_a_type() {
    let id = quoted("{'type':'fixed','name':'Id','size':1}");
    let first = record(&format!("{{'name':'id','type':{id}}}"));
    let second = first.replace("\"R\"", "\"S\"");
    let text = quoted("['R','S']");
    let parsed = Schema::parse(&text, &[("R", &first), ("S", &second)]).unwrap();
    assert_eq!(parsed.canonical_text(), text);
    assert_eq!(
        parsed.to_json(&[2, 0], 99).unwrap(),
        quoted("{'S':{'id':'AA=='}}")
    );

    let error =
        Schema::parse(&text, &[("R", &first), ("S", &second.replace('1', "2"))]).unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("in the reference \"S\": the type \"Id\" has two")
    );
}

#[test]
fn invalid_schemas_are_refused_with_the_reason() {
    for (text, reason) in [
        ("{'type':", "not valid JSON"),
        ("7", "7 is not a type"),
        ("{'type':'Order'}", "is not defined"),
        ("'Order'", "\"Order\" is not defined"),
        ("['int',{'type':'int','logicalType':'date'}]", "int twice"),
        ("['int',['long']]", "another union"),
        ("{'type':'array'}", "\"items\""),
        (
            "{'type':'fixed','name':'int','size':1}",
            "is a primitive type",
        ),
        ("{'type':'fixed','name':'F','size':-1}", "\"size\""),
        ("{'type':'enum','name':'E','symbols':['A','A']}", "twice"),
        (
            "{'type':'enum','name':'E','symbols':['A'],'default':'B'}",
            "one of its symbols",
        ),
        (
            &record("{'name':'a-b','type':'int'}"),
            "in the field R.a-b: \"a-b\" is not a valid name",
        ),
        (&record("{'name':'a','type':['R','R']}"), "R twice"),
        (
            &record("{'name':'a','type':'int'},{'name':'a','type':'int'}"),
            "two fields",
        ),
    ] {
        let error = Schema::parse(&quoted(text), &[]).unwrap_err().to_string();
        assert!(error.contains(reason), "{text}: {error}");
    }
}

#[test]
fn defaults_are_checked_only_on_request() {
    let with_default = |default| {
        schema(&record(&format!(
            "{{'name':'a','type':['int','null'],'default':{default}}}"
        )))
    };
    assert_eq!(with_default("null").check_defaults(), Ok(()));
    let error = with_default("1.5").check_defaults().unwrap_err();
    assert_eq!(
        error.to_string(),
        "the default 1.5 of the field R.a does not fit its type"
    );
}

#[test]
fn schema_whose_canonical_text_means_something_else_is_refused() {
    let text = "[{'type':'fixed','name':'F','size':1},
        {'type':'record','name':'n.A','fields':[{'name':'first','type':'n.F'},{'name':'second','type':'F'}]},
        {'type':'fixed','name':'n.F','size':2}]";
    assert_eq!(
        Schema::parse(&quoted(text), &[]).unwrap_err(),
        ParseError::AmbiguousName
    );
}

#[test]
fn huge_schemas_are_refused() {
    let refusal = |text: &str| Schema::parse(&quoted(text), &[]).unwrap_err();
    assert_eq!(
        refusal(&" ".repeat(AVRO_SCHEMA_BYTES_MAX + 1)),
        ParseError::TooLarge
    );
    assert!(matches!(
        refusal(&"[".repeat(100_000)),
        ParseError::NotJson(_)
    ));
    let symbols = ",'A'".repeat(50_000);
    assert_eq!(
        refusal(&format!(
            "{{'type':'enum','name':'E','symbols':['A'{symbols}]}}"
        )),
        ParseError::TooManyParts
    );

    // Each record is used before its definition, so the canonical text nests them all.
    let link = |index| {
        format!(
            "{{'type':'record','name':'R{index}','fields':[{{'name':'a','type':'R{}'}}]}}",
            (index + 1) % 100
        )
    };
    let chain: Vec<_> = (0..100).map(link).collect();
    assert_eq!(
        refusal(&format!("[{}]", chain.join(","))),
        ParseError::TooDeep
    );
}

proptest! {
    #[test]
    fn printed_schemas_parse_to_themselves(seed: u64) {
        let [source, _] = Generator::new(seed).pair();
        if let Ok(parsed) = source.parse() {
            let reparse = |text| Source { text, ..source.clone() }.parse().unwrap();
            let canonical = reparse(parsed.canonical_text());
            prop_assert_eq!(canonical.canonical_text(), parsed.canonical_text());
            prop_assert_eq!(reparse(parsed.normalized_text()).normalized_text(), parsed.normalized_text());
            prop_assert!(canonical.same_encoding(&parsed));
        }
    }
}
