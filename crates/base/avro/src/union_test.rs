//! The wrappers that name the branches of unions in JSON.

use crate::limits::AVRO_VALUE_DEPTH_MAX;
use crate::schema_test::{quoted, schema};
use crate::{DecodeErrorKind, EncodeError, Schema};

const CREATED: &str =
    "{'type':'record','name':'shop.Created','fields':[{'name':'id','type':'long'}]}";
const DELETED: &str =
    "{'type':'record','name':'shop.Deleted','fields':[{'name':'id','type':'long'}]}";
const PAID: &str = "{'type':'record','name':'shop.Paid','fields':[{'name':'sum','type':'long'}]}";
const MAP: &str = "{'type':'map','values':'long'}";
const AB: &str = "{'type':'enum','name':'AB','symbols':['A','B']}";
const BC: &str = "{'type':'enum','name':'BC','symbols':['B','C']}";
const XY: &str = "{'type':'enum','name':'XY','symbols':['X','Y']}";
const F: &str = "{'type':'fixed','name':'F','size':1}";
const G: &str = "{'type':'fixed','name':'G','size':1}";
const WIDE: &str = "{'type':'fixed','name':'Wide','size':2}";

fn union(branches: &[&str]) -> Schema {
    schema(&format!("[{}]", branches.join(",")))
}

fn encode(branches: &[&str], json: &str) -> Result<Vec<u8>, EncodeError> {
    union(branches).from_json(quoted(json).as_bytes())
}

#[test]
fn only_branches_that_look_alike_have_a_wrapper() {
    let like_wrapper = "{'type':'record','name':'W','fields':[{'name':'AB','type':'AB'}]}";
    let cases: [(&[&str], &[u8], &str); 14] = [
        (
            &[CREATED, DELETED, PAID],
            &[0, 14],
            "{'shop.Created':{'id':7}}",
        ),
        (
            &[CREATED, DELETED, PAID],
            &[2, 14],
            "{'shop.Deleted':{'id':7}}",
        ),
        (&[CREATED, DELETED, PAID], &[4, 14], "{'sum':7}"),
        (&["'null'", CREATED], &[2, 14], "{'id':7}"),
        (&[CREATED, MAP], &[0, 14], "{'shop.Created':{'id':7}}"),
        (&[CREATED, MAP], b"\x02\x02\x04id\x0e\0", "{'id':7}"),
        (&[AB, BC, XY], &[2, 0], "{'BC':'B'}"),
        (&[AB, BC, XY], &[4, 0], "'X'"),
        (&[AB, "'string'"], &[0, 0], "{'AB':'A'}"),
        (&[AB, "'string'"], &[2, 2, b'A'], "'A'"),
        (&[F, G], &[2, 255], "{'G':'/w=='}"),
        (&[F, WIDE], &[0, 255], "'/w=='"),
        (&[F, "'bytes'"], &[2, 2, 255], "'/w=='"),
        (&[AB, BC, like_wrapper], &[4, 0], "{'W':{'AB':'A'}}"),
    ];
    for (branches, body, json) in cases {
        assert_eq!(union(branches).to_json(body, 99).unwrap(), quoted(json));
        assert_eq!(encode(branches, json).unwrap(), body, "{json}");
    }
}

#[test]
fn any_named_branch_accepts_a_wrapper() {
    let events = [CREATED, DELETED, PAID];
    assert_eq!(encode(&events, "{'Deleted':{'id':7}}").unwrap(), [2, 14]);
    assert_eq!(encode(&events, "{'Paid':{'sum':7}}").unwrap(), [4, 14]);
    assert_eq!(encode(&events, "{'shop.Paid':{'sum':7}}").unwrap(), [4, 14]);
    let error = encode(&events, "{'Deleted':{'id':true}}").unwrap_err();
    assert_eq!(error.path.to_string(), "$.Deleted.id");
}

#[test]
fn wrapper_selects_a_branch_without_a_name() {
    let branches = ["'string'", "'bytes'"];
    assert_eq!(encode(&branches, "{'bytes':'/w=='}").unwrap(), [2, 2, 0xff]);
    assert_eq!(encode(&branches, "{'string':'a'}").unwrap(), [0, 2, b'a']);
}

#[test]
fn json_that_fits_several_named_branches_is_refused() {
    let other = CREATED.replace("shop.", "other.");
    let with_default = |name: &str| {
        format!(
            "{{'type':'record','name':'{name}','fields':[{{'name':'of{name}','type':'int','default':0}}]}}"
        )
    };
    let cases: [(&[&str], &str, &str); 5] = [
        (
            &[CREATED, PAID, DELETED],
            "{'id':7}",
            "[shop.Created, shop.Deleted]",
        ),
        (
            &[CREATED, &other],
            "{'Created':{'id':7}}",
            "[shop.Created, other.Created]",
        ),
        (&[&with_default("A"), &with_default("B")], "{}", "[A, B]"),
        (&[AB, BC], "'B'", "[AB, BC]"),
        (&[F, G], "'/w=='", "[F, G]"),
    ];
    for (branches, json, names) in cases {
        let error = encode(branches, json).unwrap_err().to_string();
        assert!(error.contains(names), "{error}");
    }
    assert_eq!(encode(&[AB, BC], "'C'").unwrap(), [2, 2]);
}

#[test]
fn default_of_a_union_takes_the_first_branch_that_fits() {
    let field = format!("{{'name':'e','type':[{AB},{BC}],'default':'B'}}");
    let outer = schema(&format!(
        "{{'type':'record','name':'R','fields':[{field}]}}"
    ));
    assert_eq!(outer.from_json(b"{}").unwrap(), [0, 2]);
}

#[test]
fn wrappers_count_as_levels() {
    let list = schema(&format!(
        "{{'type':'record','name':'L','fields':[{{'name':'next','type':['null','L',{MAP}]}}]}}"
    ));
    let body = |links| [vec![2; links], vec![0]].concat();
    let deepest = body(AVRO_VALUE_DEPTH_MAX / 2 - 1);
    let json = list.to_json(&deepest, 9999).unwrap();
    assert_eq!(list.from_json(json.as_bytes()).unwrap(), deepest);
    let error = list.validate(&body(AVRO_VALUE_DEPTH_MAX / 2)).unwrap_err();
    assert_eq!(error.kind, DecodeErrorKind::TooDeep);
}

#[test]
fn namespace_in_a_wrapper_is_escaped() {
    let schema = union(&[
        "'string'",
        "{'type':'enum','name':'a\\'b.E','symbols':['A']}",
    ]);
    let json = schema.to_json(&[2, 0], 99).unwrap();
    assert_eq!(json, r#"{"a\"b.E":"A"}"#);
    assert_eq!(schema.from_json(json.as_bytes()).unwrap(), [2, 0]);
}
