//! Values between the binary encoding and JSON.

use proptest::prelude::*;

use crate::generator_test::Generator;
use crate::schema_test::{quoted, record, schema};
use crate::{DecodeErrorKind, EncodeErrorKind, write};

const DECIMAL: &str = "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2}";
const INTS: &str = "{'type':'array','items':'int'}";

#[test]
fn values_convert_in_both_directions() {
    let fixed_decimal =
        "{'type':'fixed','name':'F','size':3,'logicalType':'decimal','precision':4}";
    let cases: [(&str, &[u8], &str); 12] = [
        (
            "'long'",
            &[255, 255, 255, 255, 255, 255, 255, 255, 255, 1],
            "-9223372036854775808",
        ),
        ("'float'", &0.1_f32.to_le_bytes(), "0.1"),
        ("'double'", &f64::NEG_INFINITY.to_le_bytes(), "'-Infinity'"),
        ("'string'", &[6, 0xc3, 0xa9, b'\n'], "'é\\n'"),
        ("'bytes'", &[2, 255], "'/w=='"),
        (DECIMAL, &[2, 0xfb], "'-0.05'"),
        (fixed_decimal, &[255, 255, 0], "'-256'"),
        ("{'type':'int','logicalType':'date'}", &[4], "2"),
        (
            "['null',{'type':'enum','name':'E','symbols':['A','B']}]",
            &[2, 2],
            "'B'",
        ),
        (
            "['float','int','long']",
            &[4, 128, 128, 128, 128, 16],
            "2147483648",
        ),
        (
            "{'type':'map','values':'boolean'}",
            &[2, 2, b'k', 1, 0],
            "{'k':true}",
        ),
        (
            &record("{'name':'z','type':'int'},{'name':'a','type':['null','R']}"),
            &[2, 2, 4, 0],
            "{'z':1,'a':{'z':2,'a':null}}",
        ),
    ];
    for (text, body, json) in cases {
        let schema = schema(text);
        assert_eq!(schema.validate(body), Ok(()));
        assert_eq!(schema.to_json(body, 99).unwrap(), quoted(json));
        assert_eq!(schema.from_json(quoted(json).as_bytes()).unwrap(), body);
    }
}

#[test]
fn invalid_bytes_are_refused() {
    let mut billions = Vec::new();
    write::long(&mut billions, 5_000_000_000);
    billions.push(0);
    let cases: [(&str, &[u8], DecodeErrorKind); 11] = [
        ("'int'", &[0, 0], DecodeErrorKind::TrailingBytes(1)),
        (
            "'int'",
            &[128, 128, 128, 128, 16],
            DecodeErrorKind::IntegerOverflow,
        ),
        ("'boolean'", &[2], DecodeErrorKind::InvalidBoolean(2)),
        ("'string'", &[2, 255], DecodeErrorKind::InvalidUtf8),
        ("'bytes'", &billions, DecodeErrorKind::Truncated),
        ("'bytes'", &[1], DecodeErrorKind::NegativeLength),
        ("['null']", &[1], DecodeErrorKind::UnknownBranch(-1)),
        (
            "{'type':'enum','name':'E','symbols':['A']}",
            &[2],
            DecodeErrorKind::UnknownSymbol(1),
        ),
        (INTS, &[1, 4, 0, 0], DecodeErrorKind::WrongBlockSize),
        (
            "{'type':'array','items':'null'}",
            &billions,
            DecodeErrorKind::TooManyItems,
        ),
        (
            &record("{'name':'a','type':'R'}"),
            &[],
            DecodeErrorKind::TooDeep,
        ),
    ];
    for (text, body, kind) in cases {
        assert_eq!(schema(text).validate(body).unwrap_err().kind, kind);
        assert_eq!(schema(text).to_json(body, 9999).unwrap_err().kind, kind);
    }
}

#[test]
fn records_that_double_at_each_level_exhaust_the_budget() {
    let doubling = (0..40).fold("{'type':'record','name':'R0','fields':[]}".to_owned(), |inner, level| {
        let fields = format!("{{'name':'a','type':{inner},'default':{{}}}},{{'name':'b','type':'R{level}','default':{{}}}}");
        format!("{{'type':'record','name':'R{}','fields':[{fields}]}}", level + 1)
    });
    let doubling = schema(&doubling);
    assert_eq!(
        doubling.validate(&[]).unwrap_err().kind,
        DecodeErrorKind::TooManyItems
    );
    assert_eq!(
        doubling.from_json(b"{}").unwrap_err().kind,
        EncodeErrorKind::TooManySteps
    );
}

#[test]
fn json_has_a_maximum_size() {
    let body = [1, 2, 2, 2, 4, 0];
    assert_eq!(schema(INTS).to_json(&body, 5).unwrap(), "[1,2]");
    assert_eq!(
        schema(INTS).to_json(&body, 4).unwrap_err().kind,
        DecodeErrorKind::JsonTooLarge(4)
    );
}

#[test]
fn json_has_a_maximum_number_of_values() {
    let items = "0,".repeat(1_000_000);
    let error = schema(INTS)
        .from_json(format!("[{items}0]").as_bytes())
        .unwrap_err();
    assert_eq!(error.kind, EncodeErrorKind::TooManyValues);
    assert!(
        schema("'string'")
            .from_json(format!(r#""\"{items}""#).as_bytes())
            .is_ok()
    );
}

#[test]
fn missing_fields_get_their_defaults() {
    let fields = format!(
        "{{'name':'a','type':{DECIMAL},'default':'\\u00ff'}},{{'name':'b','type':['null','int'],'default':3}}"
    );
    let schema = schema(&record(&fields));
    assert_eq!(schema.from_json(b"{}").unwrap(), [2, 255, 2, 6]);
    assert_eq!(
        schema.from_json(br#"{"b":null,"a":12e-1}"#).unwrap(),
        [2, 120, 0]
    );
}

#[test]
fn errors_name_the_path() {
    let line =
        format!("{{'type':'record','name':'Line','fields':[{{'name':'price','type':{DECIMAL}}}]}}");
    let order = schema(&record(&format!(
        "{{'name':'lines','type':['null',{{'type':'array','items':{line}}}]}}"
    )));
    for (json, reason) in [
        (
            "{'lines':[{'price':1},{'price':'0.001'}]}",
            "$.lines[1].price: expected a decimal with at most 2 digits",
        ),
        (
            "{'lines':[{'price':100}]}",
            "$.lines[0].price: expected a decimal",
        ),
        (
            "{'lines':[{'price':1e99}]}",
            "$.lines[0].price: expected a decimal",
        ),
        ("{'lines':[{}]}", "$.lines[0].price: the field is missing"),
        (
            "{'lines':[{'prize':1}]}",
            "$.lines[0].prize: the record Line has no such field",
        ),
        (
            "{'lines':null,'lines':null}",
            "$.lines: the field occurs twice",
        ),
        (
            "{'lines':7}",
            "$.lines: expected one of [null, array], found 7",
        ),
        ("{'lines':", "not valid JSON"),
    ] {
        let error = order
            .from_json(quoted(json).as_bytes())
            .unwrap_err()
            .to_string();
        assert!(error.contains(reason), "{json}: {error}");
    }
    assert_eq!(
        order.validate(&[2, 4, 2, 0]).unwrap_err().path.to_string(),
        "$.lines[1].price"
    );
}

#[test]
fn nested_unions_are_not_tried_again() {
    // Only the last field tells the two records apart.
    let link = |name, next, last| {
        format!(
            "{{'type':'record','name':'{name}','fields':[{{'name':'next','type':['null','A',{next}]}},{{'name':'last','type':'{last}'}}]}}"
        )
    };
    let schema = schema(&link("A", link("B", "'B'".to_owned(), "string"), "int"));
    let inner = (0..45).fold("null".to_owned(), |next, _| {
        format!("{{'next':{next},'last':'b'}}")
    });
    let json = quoted(&format!("{{'next':{inner},'last':1}}"));
    let body = schema.from_json(json.as_bytes()).unwrap();
    let wrapped = schema.to_json(&body, 9999).unwrap();
    assert_eq!(wrapped.matches(r#"{"B":"#).count(), 45);
    assert_eq!(schema.from_json(wrapped.as_bytes()).unwrap(), body);

    let error = schema
        .from_json(json.replace("null", "7").as_bytes())
        .unwrap_err();
    assert!(matches!(error.kind, EncodeErrorKind::Mismatch { .. }));
}

proptest! {
    #[test]
    fn validation_agrees_with_decoding(seed: u64, bytes in prop::collection::vec(prop_oneof![4 => Just(0), 2 => Just(2), 1 => any::<u8>()], 64)) {
        let [source, _] = Generator::new(seed).pair();
        if let Ok(schema) = source.parse() {
            let surplus = match schema.validate(&bytes).map_err(|error| error.kind) {
                Err(DecodeErrorKind::TrailingBytes(size)) => size,
                _ => 0,
            };
            let body = &bytes[..bytes.len() - surplus];
            let json = schema.to_json(body, usize::MAX);
            prop_assert_eq!(schema.validate(body).err(), json.clone().err());
            if let Ok(json) = json {
                prop_assert!(flotilla_json::check_readable(&json).is_ok());
            }
        }
    }

    #[test]
    fn scalars_survive_json(long: i64, double: f64, text: String, unscaled in -9999..=9999_i16) {
        let fields = format!("{{'name':'a','type':'long'}},{{'name':'b','type':'double'}},{{'name':'c','type':'string'}},{{'name':'d','type':{DECIMAL}}}");
        let schema = schema(&record(&fields));
        let mut body = Vec::new();
        write::long(&mut body, long);
        write::double(&mut body, double);
        write::string(&mut body, &text);
        write::bytes(&mut body, &num_bigint::BigInt::from(unscaled).to_signed_bytes_be());
        let json = schema.to_json(&body, usize::MAX).unwrap();
        prop_assert_eq!(schema.from_json(json.as_bytes()).unwrap(), body);
    }
}
