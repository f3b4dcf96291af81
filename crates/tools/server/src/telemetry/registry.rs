//! The series of all metrics. Unlike the registry of the exporter, it can remove chosen series.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use metrics_exporter_prometheus::formatting::{
    sanitize_label_value, write_help_line, write_type_line,
};
use parking_lot::{Mutex, RwLock};

use super::buckets::Buckets;

#[derive(Default)]
pub(super) struct Registry {
    counters: Table<AtomicU64>,
    /// The values are the bits of an `f64`.
    gauges: Table<AtomicU64>,
    histograms: Table<Buckets>,
    descriptions: Mutex<HashMap<KeyName, SharedString>>,
}

/// A series to which no component has a handle, and which was not looked up since the previous sweep.
pub(crate) struct UnusedSeries<'a> {
    pub(crate) key: &'a Key,
    pub(crate) is_zero: bool,
}

struct Table<T>(RwLock<HashMap<Key, Arc<Series<T>>>>);

struct Series<T> {
    key: Key,
    /// Each handle has a clone.
    value: Arc<T>,
    /// Since the previous sweep.
    was_looked_up: AtomicBool,
}

impl Registry {
    /// Removes the unused series that are obsolete. No lock is held while `is_obsolete` runs.
    pub(super) fn sweep(&self, is_obsolete: &dyn Fn(UnusedSeries<'_>) -> bool) {
        for table in [&self.counters, &self.gauges] {
            table.sweep(|key, value| {
                let is_zero = value.load(Relaxed) == 0;
                is_obsolete(UnusedSeries { key, is_zero })
            });
        }
        self.histograms.sweep(|key, _| {
            is_obsolete(UnusedSeries {
                key,
                is_zero: false,
            })
        });
    }

    /// All series in the text format of Prometheus. A gauge that is not a number is unknown, and has no series.
    pub(super) fn render(&self) -> String {
        let counters = self.render_table(&self.counters, "counter", |key, value| {
            line(key, "", None, value.load(Relaxed))
        });
        let gauges = self.render_table(&self.gauges, "gauge", |key, value| {
            let value = f64::from_bits(value.load(Relaxed));
            if value.is_nan() {
                return String::new();
            }
            line(key, "", None, value)
        });
        counters + &gauges + &self.render_table(&self.histograms, "histogram", histogram_lines)
    }

    fn render_table<T>(
        &self,
        table: &Table<T>,
        kind: &str,
        lines: fn(&Key, &T) -> String,
    ) -> String {
        let all = table.all();
        let mut metrics: BTreeMap<&str, String> = BTreeMap::new();
        for series in &all {
            let metric = metrics.entry(series.key.name()).or_default();
            metric.push_str(&lines(&series.key, &series.value));
        }
        metrics.retain(|_, lines| !lines.is_empty());
        let mut text = String::new();
        for (name, lines) in metrics {
            if let Some(description) = self.descriptions.lock().get(name) {
                write_help_line(&mut text, name, None, None, description);
            }
            write_type_line(&mut text, name, None, None, kind);
            text.push_str(&lines);
            text.push('\n');
        }
        text
    }

    fn describe(&self, name: KeyName, description: SharedString) {
        self.descriptions.lock().entry(name).or_insert(description);
    }
}

impl Recorder for Registry {
    fn describe_counter(&self, name: KeyName, _: Option<Unit>, description: SharedString) {
        self.describe(name, description);
    }

    fn describe_gauge(&self, name: KeyName, _: Option<Unit>, description: SharedString) {
        self.describe(name, description);
    }

    fn describe_histogram(&self, name: KeyName, _: Option<Unit>, description: SharedString) {
        self.describe(name, description);
    }

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(self.counters.look_up(key, AtomicU64::default))
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::from_arc(self.gauges.look_up(key, AtomicU64::default))
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::from_arc(
            self.histograms
                .look_up(key, || Buckets::for_metric(key.name())),
        )
    }
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self(RwLock::default())
    }
}

impl<T> Table<T> {
    fn look_up(&self, key: &Key, create: impl FnOnce() -> T) -> Arc<T> {
        if let Some(series) = self.0.read().get(key) {
            return series.handle();
        }
        let mut table = self.0.write();
        let series = table.entry(key.to_retained()).or_insert_with_key(|key| {
            Arc::new(Series {
                key: key.clone(),
                value: Arc::new(create()),
                was_looked_up: AtomicBool::new(false),
            })
        });
        series.handle()
    }

    fn all(&self) -> Vec<Arc<Series<T>>> {
        self.0.read().values().cloned().collect()
    }

    fn sweep(&self, is_obsolete: impl Fn(&Key, &T) -> bool) {
        for series in self.all() {
            if series.is_in_use() {
                series.was_looked_up.store(false, Relaxed);
            } else if is_obsolete(&series.key, &series.value) {
                let mut table = self.0.write();
                // It may have been looked up in the meantime.
                if !series.is_in_use() {
                    table.remove(&series.key);
                }
            }
        }
    }
}

impl<T> Series<T> {
    fn handle(&self) -> Arc<T> {
        self.was_looked_up.store(true, Relaxed);
        Arc::clone(&self.value)
    }

    fn is_in_use(&self) -> bool {
        self.was_looked_up.load(Relaxed) || Arc::strong_count(&self.value) > 1
    }
}

fn histogram_lines(key: &Key, buckets: &Buckets) -> String {
    let mut text = String::new();
    let mut total = 0;
    for (bound, count) in buckets.counts() {
        total += count;
        text += &line(key, "_bucket", Some(&bound), total);
    }
    text + &line(key, "_sum", None, buckets.sum()) + &line(key, "_count", None, total)
}

fn line(key: &Key, suffix: &str, bound: Option<&str>, value: impl std::fmt::Display) -> String {
    let name = key.name();
    let labels = key.labels().map(|label| (label.key(), label.value()));
    let labels: Vec<_> = labels
        .chain(bound.map(|bound| ("le", bound)))
        .map(|(label, value)| format!("{label}=\"{}\"", sanitize_label_value(value)))
        .collect();
    if labels.is_empty() {
        format!("{name}{suffix} {value}\n")
    } else {
        format!("{name}{suffix}{{{}}} {value}\n", labels.join(","))
    }
}

#[cfg(test)]
mod tests {
    use metrics::{counter, describe_counter, gauge, histogram, with_local_recorder};
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    #[test]
    fn text_equals_that_of_the_exporter() {
        let record = || {
            describe_counter!("requests_total", "Requests\nof clients");
            counter!("requests_total", "z" => "a\"b", "a" => "c\\d").increment(3);
            gauge!("level").set(-0.5);
            for bytes in [0.0, 256.0, 257.0, 1e9] {
                histogram!("batch_bytes", "topic" => "orders").record(bytes);
            }
        };
        let bounds: Vec<_> = (4..=12).map(|power| f64::from(4_u32.pow(power))).collect();
        let exporter = PrometheusBuilder::new()
            .set_buckets(&bounds)
            .unwrap()
            .build_recorder();
        let registry = Registry::default();
        with_local_recorder(&exporter, record);
        with_local_recorder(&registry, record);
        assert_eq!(registry.render(), exporter.handle().render());
    }

    #[test]
    fn sweep_removes_only_unused_obsolete_series() {
        let registry = Registry::default();
        with_local_recorder(&registry, || {
            let _handle = counter!("held");
            counter!("wanted").increment(1);
            counter!("old_total").increment(1);
            gauge!("old_level").set(1);
            histogram!("old_seconds").record(1);
            for _ in 0..3 {
                counter!("recent").increment(1);
                registry.sweep(&|series| series.key.name() != "wanted");
            }
        });
        let text = registry.render();
        let lines = text
            .lines()
            .filter(|line| line.starts_with(char::is_alphabetic));
        assert_eq!(
            lines.collect::<Vec<_>>(),
            ["held 0", "recent 3", "wanted 1"]
        );
    }
}
