//! Compares this crate with Java's Avro on generated schemas and values. `make test-avro` runs it.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::Schema;
use crate::generator_test::{Generator, Source};

/// `tests/avro/Reference.java`.
struct Java {
    process: Child,
    responses: BufReader<ChildStdout>,
}

struct Comparison {
    java: Java,
    seed: u64,
    counts: BTreeMap<&'static str, usize>,
    differences: Vec<String>,
}

#[test]
#[ignore = "needs Java: make test-avro"]
fn verdicts_texts_and_bytes_equal_those_of_java() {
    let pairs: usize = std::env::var("AVRO_PAIRS").unwrap().parse().unwrap();
    let mut comparison = Comparison {
        java: Java::start(),
        seed: 0,
        counts: BTreeMap::new(),
        differences: Vec::new(),
    };
    while comparison.counts.get("pairs") < Some(&pairs) && comparison.seed < 2 * pairs as u64 {
        comparison.seed += 1;
        comparison.compare_pair();
    }
    comparison.java.stop();

    println!("{:#?}", comparison.counts);
    comparison.differences.sort_by_key(String::len);
    for difference in comparison.differences.iter().take(10) {
        println!("{difference}\n");
    }
    assert_eq!(comparison.differences.len(), 0);
    assert_eq!(comparison.counts["pairs"], pairs);
}

impl Java {
    fn start() -> Self {
        let mut process = Command::new("java")
            // Java overflows its stack on some recursive schemas, which is faster with a small one.
            .args(["-Xss256k", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"])
            .args([
                "-classpath",
                &std::env::var("AVRO_CLASSPATH").unwrap(),
                "Reference",
            ])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let responses = BufReader::new(process.stdout.take().unwrap());
        Self { process, responses }
    }

    fn ask(&mut self, request: &Value) -> Value {
        let line = format!("{request}\n");
        self.process
            .stdin
            .as_ref()
            .unwrap()
            .write_all(line.as_bytes())
            .unwrap();
        let mut response = String::new();
        self.responses.read_line(&mut response).unwrap();
        serde_json::from_str(&response).unwrap_or_else(|_| panic!("no response to {request}"))
    }

    fn decode(&mut self, body: &[u8]) -> Value {
        self.ask(&json!({"decode": STANDARD.encode(body)}))
    }

    /// Waiting closes the input, at whose end the program exits.
    fn stop(&mut self) {
        assert!(self.process.wait().unwrap().success());
    }
}

impl Comparison {
    fn expect(&mut self, subject: &'static str, is_equal: bool, details: impl FnOnce() -> String) {
        *self.counts.entry(subject).or_default() += 1;
        if !is_equal {
            self.differences
                .push(format!("{subject}, seed {}: {}", self.seed, details()));
        }
    }

    fn compare_pair(&mut self) {
        let mut generator = Generator::new(self.seed);
        let [writer, reader] = generator.pair();
        let describe =
            |source: &Source| json!({"text": source.text, "references": source.references});
        let request =
            json!({"reader": describe(&reader), "writer": describe(&writer), "seed": self.seed});
        let response = self.java.ask(&request);
        let reader = self.compare_schema(&reader, &response["reader"]);
        let writer = self.compare_schema(&writer, &response["writer"]);
        let (Some(reader), Some(writer)) = (reader, writer) else {
            return;
        };
        *self.counts.entry("pairs").or_default() += 1;
        self.compare_verdict(&reader, &writer, response["backward"] == true);
        self.compare_verdict(&writer, &reader, response["forward"] == true);
        for sample in response["values"].as_array().unwrap() {
            self.compare_value(&writer, sample);
            self.compare_defaults(&writer, sample);
            self.compare_damaged_value(&writer, bytes(&sample["bytes"]), &mut generator);
        }
    }

    fn compare_schema(&mut self, source: &Source, java: &Value) -> Option<Schema> {
        let parsed = source.parse();
        let Some(canonical) = java["canonical"].as_str() else {
            self.expect("refused schemas", parsed.is_err(), || format!("{source:?}"));
            return None;
        };
        let text = parsed.as_ref().map(Schema::canonical_text);
        self.expect("canonical texts", text.as_deref() == Ok(canonical), || {
            format!("{source:?}\n{text:?}\n{canonical:?}")
        });
        let schema = parsed.ok()?;
        let is_valid = java["valid_defaults"] == true;
        let subject = if is_valid {
            "schemas with valid defaults"
        } else {
            "schemas with an invalid default"
        };
        let checked = schema.check_defaults();
        self.expect(subject, checked.is_ok() == is_valid, || {
            format!("{checked:?} {:?} {canonical}", source.references)
        });
        Some(schema)
    }

    fn compare_verdict(&mut self, reader: &Schema, writer: &Schema, is_compatible: bool) {
        let found = reader.incompatibilities(writer);
        let subject = if is_compatible {
            "compatible verdicts"
        } else {
            "incompatible verdicts"
        };
        self.expect(subject, found.is_empty() == is_compatible, || {
            format!(
                "{found:?}\n{}\n{}",
                reader.canonical_text(),
                writer.canonical_text()
            )
        });
    }

    fn compare_value(&mut self, schema: &Schema, sample: &Value) {
        let body = bytes(&sample["bytes"]);
        let details = || format!("{}\n{sample}", schema.canonical_text());
        for (subject, body) in [
            ("values decoded", &body),
            (
                "values decoded from sized blocks",
                &bytes(&sample["blocks"]),
            ),
        ] {
            let json = schema.to_json(body, usize::MAX);
            let is_equal = json
                .as_ref()
                .is_ok_and(|json| is_same_json(json, &sample["json"]));
            self.expect(subject, is_equal && schema.validate(body).is_ok(), || {
                format!("{json:?}\n{}", details())
            });
        }
        let encoded = schema.from_json(sample["json"].as_str().unwrap().as_bytes());
        if sample["ambiguous"] == false || encoded.as_ref() == Ok(&body) {
            let own_json = schema.to_json(&body, usize::MAX).unwrap_or_default();
            let is_equal =
                encoded.as_ref() == Ok(&body) && schema.from_json(own_json.as_bytes()) == encoded;
            self.expect("values encoded to the same bytes", is_equal, || {
                format!("{encoded:?}\n{}", details())
            });
            return;
        }
        let decoded = self.java.decode(encoded.as_deref().unwrap_or_default());
        let is_equal = decoded["json"]
            .as_str()
            .is_some_and(|json| is_same_json(json, &sample["json"]));
        self.expect(
            "values encoded with another branch that has the same JSON",
            is_equal,
            || format!("{encoded:?} {decoded}\n{}", details()),
        );
    }

    fn compare_defaults(&mut self, schema: &Schema, sample: &Value) {
        let Some(json) = sample["json_without_defaults"].as_str() else {
            return;
        };
        let encoded = schema.from_json(json.as_bytes());
        let is_equal = encoded == Ok(bytes(&sample["bytes_with_defaults"]));
        self.expect("values encoded with defaults", is_equal, || {
            format!("{encoded:?}\n{}\n{sample}", schema.canonical_text())
        });
    }

    /// Java accepts more, such as invalid UTF-8. It must accept all that this crate accepts.
    fn compare_damaged_value(
        &mut self,
        schema: &Schema,
        mut body: Vec<u8>,
        generator: &mut Generator,
    ) {
        if body.is_empty() {
            return;
        }
        let position = generator.below(body.len());
        body[position] ^= 1 << generator.below(8);
        let Ok(json) = schema.to_json(&body, usize::MAX) else {
            return;
        };
        let decoded = self.java.decode(&body);
        self.expect(
            "damaged values that are still valid",
            is_same_json(&json, &decoded["json"]),
            || format!("{body:?} {json} {decoded}\n{}", schema.canonical_text()),
        );
    }
}

fn bytes(base64: &Value) -> Vec<u8> {
    STANDARD.decode(base64.as_str().unwrap()).unwrap()
}

fn is_same_json(own: &str, java: &Value) -> bool {
    let parse = |json: &str| serde_json::from_str(json).map(rounded).ok();
    java.as_str()
        .is_some_and(|java| parse(own).is_some() && parse(own) == parse(java))
}

/// Java before version 19 prints more digits than needed. The comparison of the bytes is exact.
fn rounded(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(rounded).collect(),
        Value::Object(members) => members
            .into_iter()
            .map(|(key, value)| (key, rounded(value)))
            .collect(),
        Value::Number(number) if number.is_f64() => {
            json!([(number.as_f64().unwrap() as f32).to_bits()])
        }
        other => other,
    }
}
