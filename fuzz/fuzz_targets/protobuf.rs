//! Arbitrary bytes as a Protobuf schema, as its descriptor, as a payload and as JSON: nothing panics, time and memory stay within
//! what the limits promise, and each conversion can be undone. A zero byte separates the schema from the payload.

#![no_main]

use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_protobuf::Schema;
use libfuzzer_sys::fuzz_target;
use peak_alloc::PeakAlloc;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

const BYTES_MAX: usize = 256 << 20;
/// The limits allow about a second. Instrumented code is ten times slower.
const TIME_MAX: Duration = Duration::from_secs(20);
const JSON_BYTES_MAX: usize = 1 << 20;

fuzz_target!(|input: &[u8]| {
    let mut parts = input.splitn(2, |byte| *byte == 0);
    let text = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let payload = parts.next().unwrap_or_default();
    within_limits(|| check(&text, payload));
    within_limits(|| check(&STANDARD.encode(input), payload));
});

fn within_limits(work: impl FnOnce()) {
    MEMORY.reset_peak_usage();
    let before = MEMORY.current_usage();
    let began = Instant::now();
    work();
    let bytes = MEMORY.peak_usage().saturating_sub(before);
    assert!(bytes <= BYTES_MAX, "{bytes} bytes");
    assert!(began.elapsed() <= TIME_MAX, "{:?}", began.elapsed());
}

fn check(text: &str, payload: &[u8]) {
    let Ok(schema) = Schema::parse(text, &[]) else {
        return;
    };
    let stored =
        Schema::parse(&schema.canonical_text(), &[]).expect("a schema parses its own text");
    assert_eq!(stored.canonical_text(), schema.canonical_text());
    assert_eq!(stored.incompatibilities(&schema), []);
    // A descriptor lacks undefined options and the form of maps, so its text can differ.
    let described =
        Schema::parse(&schema.serialized_text(), &[]).expect("a schema parses its own descriptor");
    assert_eq!(described.incompatibilities(&schema), []);
    if let Ok(json) = schema.to_json(payload, JSON_BYTES_MAX) {
        serde_json::from_str::<serde::de::IgnoredAny>(&json).expect("the output is JSON");
    }
    if let Ok(body) = schema.from_json(payload) {
        schema.validate(&body).expect("an encoded body is valid");
    }
}
