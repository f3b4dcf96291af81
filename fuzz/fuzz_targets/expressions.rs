//! Arbitrary text as a filter and as the regular expressions of a connector: nothing panics, and time and memory stay within what
//! the limits promise. The first line is the expression, and the rest is a message and the name of a topic.

#![no_main]

use std::time::{Duration, Instant};

use flotilla_cdc_config::limits::RENAMING_BYTES_MAX;
use flotilla_cdc_config::{ConnectorSettings, Properties, Renaming};
use flotilla_filter::{Facts, Filter, KeyFormat};
use flotilla_types::Timestamp;
use libfuzzer_sys::fuzz_target;
use peak_alloc::PeakAlloc;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// Four times the budget of a filter, and eight times that of a connector, whose compiler needs more than its result.
const BYTES_MAX: usize = 256 << 20;
/// The limits allow about a second. Instrumented code is ten times slower.
const TIME_MAX: Duration = Duration::from_secs(20);

fuzz_target!(|text: &str| {
    let (expression, rest) = text.split_once('\n').unwrap_or((text, ""));
    within_limits(|| filter(expression, rest));
    within_limits(|| connector(expression, rest));
});

fn within_limits(work: impl FnOnce()) {
    MEMORY.reset_peak_usage();
    let (before, began) = (MEMORY.current_usage(), Instant::now());
    work();
    let bytes = MEMORY.peak_usage().saturating_sub(before);
    assert!(bytes <= BYTES_MAX, "{bytes} bytes");
    assert!(began.elapsed() <= TIME_MAX, "{:?}", began.elapsed());
}

fn filter(expression: &str, message: &str) {
    let Ok(filter) = Filter::parse(expression) else {
        return;
    };
    let facts = Facts {
        topic: "orders",
        partition: 0,
        offset: 0,
        publish_time: Timestamp::from_millis(0),
        key: None,
        key_format: KeyFormat::Text,
        headers: &[],
        value: Some(message.as_bytes()),
        value_type: None,
    };
    let _ = filter.evaluate(&facts, || false);
}

fn connector(expression: &str, name: &str) {
    let properties = [
        ("database.url", "postgresql://shop@localhost/shop"),
        ("table.include.list", expression),
        ("transforms", "route,route,route"),
        ("transforms.route.type", "RegexRouter"),
        ("transforms.route.regex", expression),
        ("transforms.route.replacement", "$0$0$0$0"),
    ];
    let properties = properties.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let properties = Properties::from(properties);
    ConnectorSettings::warnings("shop", &properties);
    if let Ok(parsed) = ConnectorSettings::parse("shop", &properties) {
        let renamings = &parsed.settings.topics.renaming;
        let renamed = Renaming::apply_all(renamings, name);
        assert!(renamings.is_empty() || renamed.len() <= RENAMING_BYTES_MAX);
    }
}
