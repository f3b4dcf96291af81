//! Comparisons of two schemas.

use crate::IncompatibilityKind;
use crate::schema_test::{record, schema};

fn findings(reader: &str, writer: &str) -> Vec<String> {
    let found = schema(reader).incompatibilities(&schema(writer));
    found.iter().map(ToString::to_string).collect()
}

#[test]
fn promotions_aliases_and_defaults_work_in_one_direction() {
    let old = record("{'name':'a','type':'int'}");
    for (reader, writer) in [
        ("'double'", "'long'"),
        ("['null','bytes']", "'string'"),
        ("'long'", "['int']"),
        (
            "{'type':'fixed','name':'N','size':1,'aliases':['O']}",
            "{'type':'fixed','name':'O','size':1}",
        ),
        (
            "{'type':'enum','name':'E','symbols':['A'],'default':'A'}",
            "{'type':'enum','name':'E','symbols':['B']}",
        ),
        (&record("{'name':'b','type':'int','aliases':['a']}"), &old),
        (&record("{'name':'b','type':'int','default':0}"), &old),
    ] {
        assert_eq!(findings(reader, writer), [""; 0], "{reader}");
        assert_eq!(findings(writer, reader).len(), 1, "{writer}");
    }
}

#[test]
fn findings_name_the_path_through_unions_and_recursion() {
    let with_lines = |fields: &str| {
        let line = format!(
            "{{'type':'record','name':'Line','fields':[{{'name':'order','type':['null','R']}},{fields}]}}"
        );
        record(&format!(
            "{{'name':'lines','type':['null',{{'type':'array','items':{line}}}]}}"
        ))
    };
    let found = findings(
        &with_lines("{'name':'count','type':'int'},{'name':'tax','type':'int'}"),
        &with_lines("{'name':'count','type':'long'}"),
    );
    assert_eq!(found.len(), 2, "{found:?}");
    assert!(
        found[0].starts_with(
            "$.lines[*].count: the reader's type int cannot read the writer's type long"
        )
    );
    assert!(
        found[1].starts_with("$.lines[*].tax: ") && found[1].contains("give the field a default")
    );
}

#[test]
fn ambiguous_alias_is_incompatible() {
    let reader = record("{'name':'a','type':'int','aliases':['b']}");
    let writer = record("{'name':'a','type':'int'},{'name':'b','type':'int'}");
    assert!(findings(&reader, &writer)[0].contains("R.a match several fields"));
}

#[test]
fn union_of_hundreds_of_records_is_compared() {
    let fields: Vec<_> = (0..10)
        .map(|index| format!("{{'name':'f{index}','type':'int'}}"))
        .collect();
    let one = record(&fields.join(","));
    let records: Vec<_> = (0..400)
        .map(|index| one.replace('R', &format!("R{index}")))
        .collect();
    let union = format!("[{}]", records.join(","));
    assert_eq!(findings(&union, &union), [""; 0]);
}

#[test]
fn cycles_of_different_lengths_are_refused_within_the_depth() {
    let cycle = |length| {
        let outer = (0..length).fold("'n0.R'".to_owned(), |inner, index| {
            let name = format!("n{}.R", length - 1 - index);
            format!("{{'type':'record','name':'{name}','fields':[{{'name':'a','type':{inner}}}]}}")
        });
        schema(&outer)
    };
    let found = cycle(37).incompatibilities(&cycle(41));
    assert_eq!(found[0].kind, IncompatibilityKind::TooComplex);
}

fn priced(scale: usize, more: &str) -> crate::Schema {
    let decimal =
        format!("{{'type':'bytes','logicalType':'decimal','precision':9,'scale':{scale}}}");
    schema(&record(&format!(
        "{{'name':'price','type':['null',{decimal}]{more}}}"
    )))
}

#[test]
fn changed_scale_and_invalid_default_are_warnings() {
    assert_eq!(priced(3, "").incompatibilities(&priced(2, "")), []);
    assert!(
        priced(3, "").warnings(&priced(2, ""))[0].contains("R.price is a decimal with the scale 2")
    );
    assert_eq!(priced(2, ",'default':7").warnings(&priced(2, "")), [""; 0]);
    assert!(
        priced(2, ",'default':7").warnings(&schema(&record("")))[0]
            .contains("the default of the field R.price")
    );
}

#[test]
fn encoding_ignores_annotations_but_not_meaning() {
    assert!(priced(2, "").same_encoding(&priced(2, ",'doc':'net','default':null,'owner':'sales'")));
    assert!(!priced(2, "").same_encoding(&priced(3, "")));
    assert!(!schema("['int','null']").same_encoding(&schema("['null','int']")));
    assert!(!schema("'int'").same_encoding(&schema("{'type':'int','logicalType':'date'}")));
}
