//! The report of a run as an HTML page.

use std::fmt::Write as _;

use flotilla_chaos_page::{Band, STYLE, Series, charts, escape};
use flotilla_checker::Property;

use crate::fault::FaultKind;
use crate::nemesis::FaultSpan;
use crate::run::RunResult;
use crate::workload::Workload;

/// The HTML page with the results of a run.
pub fn page(run: &RunResult) -> String {
    let series = Series::of(&run.history);
    let (word, seed) = (run.judgement.ruling.word(), run.options.seed);
    let class = word.to_lowercase();
    let seconds = run.options.length.as_secs();
    let rate = run.options.rate;
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>Chaos run {seed}: {word}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n\
         <h1>Chaos run {seed}: <span class=\"{class}\">{word}</span></h1>\n\
         <p class=\"soft\">{seconds} seconds of faults, {rate} records per second wanted.</p>\n\
         <p>Again: <code>{}</code></p>\n",
        escape(&command(run))
    );
    facts(run, &series, &mut page);
    page.push_str(&charts(&series, &bands(run)));
    faults(run, &mut page);
    properties(run, &mut page);
    gaps(run, &mut page);
    page.push_str("</body>\n</html>\n");
    page
}

/// The command that repeats the run with the same random decisions.
fn command(run: &RunResult) -> String {
    let (world, node_count, options) = (run.world, run.node_count, &run.options);
    let faults: Vec<_> = options.faults.iter().map(|kind| kind.name()).collect();
    let workloads: Vec<_> = options.workloads.iter().map(|one| one.name()).collect();
    format!(
        "chaos run --world {world} --seed {} --seconds {} --nodes {node_count} --rate {} --faults {} --workloads {}",
        options.seed,
        options.length.as_secs(),
        options.rate,
        faults.join(","),
        workloads.join(",")
    )
}

fn facts(run: &RunResult, series: &Series, page: &mut String) {
    let coverage = &run.judgement.report.coverage;
    let count = |property| run.judgement.report.counts.get(&property).copied();
    let lost = count(Property::LostWrite).unwrap_or(0) + count(Property::Unseen).unwrap_or(0);
    let millis =
        |value: Option<f64>| value.map_or_else(|| "–".to_owned(), |ms| format!("{ms:.1} ms"));
    let availability = &run.availability;
    let available = availability
        .percent()
        .map_or_else(|| "–".to_owned(), |percent| format!("{percent:.2} %"));
    let facts = [
        ("acknowledged", coverage.acknowledged_records.to_string()),
        ("consumed", coverage.consumed_records.to_string()),
        ("lost", lost.to_string()),
        (
            "duplicated",
            count(Property::Duplicate).unwrap_or(0).to_string(),
        ),
        ("unknown outcomes", coverage.unknown_changes.to_string()),
        (
            "faults",
            coverage.faults.values().sum::<usize>().to_string(),
        ),
        ("latency p50", millis(series.latency_p50_ms)),
        ("latency p99", millis(series.latency_p99_ms)),
        ("available", available),
    ];
    page.push_str("<div class=\"facts\">\n");
    // Writing to a `String` cannot fail, here and below.
    for (name, value) in facts {
        let _ = writeln!(page, "<div><b>{value}</b>{name}</div>");
    }
    let (good, all) = (availability.good, availability.all);
    let _ = writeln!(
        page,
        "</div>\n<p class=\"soft\">Available: in {good} of {all} partition-seconds a record was sent and \
         acknowledged within a second. Seconds without a try do not count, nor do the five after a fault \
         struck, nor those without a majority and the five after them.</p>\n<p class=\"soft\">{}</p>",
        escape(&format!("{coverage}. {}", run.summary))
    );
}

fn bands(run: &RunResult) -> Vec<Band> {
    let band = |span: &FaultSpan| Band {
        start: span.begun_at.get() as f64 / 1e9,
        end: span.ended_at.unwrap_or(span.begun_at).get() as f64 / 1e9,
        what: format!("{}: {}", span.kind, span.what),
    };
    run.spans.iter().map(band).collect()
}

fn faults(run: &RunResult, page: &mut String) {
    page.push_str(
        "<h2>Faults</h2>\n<table>\n<tr><th>From</th><th>To</th><th>Fault</th><th>What</th></tr>\n",
    );
    for span in &run.spans {
        let seconds = |nanos: u64| format!("{:.1} s", nanos as f64 / 1e9);
        let begun = seconds(span.begun_at.get());
        let ended = span
            .ended_at
            .map_or_else(|| "–".to_owned(), |at| seconds(at.get()));
        let (kind, what): (FaultKind, _) = (span.kind, escape(&span.what));
        let _ = writeln!(page, "<tr><td>{begun}<td>{ended}<td>{kind}<td>{what}</tr>");
    }
    page.push_str("</table>\n");
}

fn properties(run: &RunResult, page: &mut String) {
    let report = &run.judgement.report;
    let names: Vec<_> = run
        .options
        .workloads
        .iter()
        .map(Workload::to_string)
        .collect();
    let _ = writeln!(
        page,
        "<h2>Promises</h2>\n<p class=\"soft\">Workloads: {}. What no workload tries is kept by nobody's \
         doing.</p>\n<table>",
        names.join(", ")
    );
    for property in Property::ALL {
        let count = report.counts.get(&property).copied().unwrap_or(0);
        let is_tried =
            property != Property::IdempotentProducer || report.coverage.numbered_records > 0;
        let (class, verdict) = match count {
            0 if !is_tried => (
                "unknown",
                "not tried: nothing says how producers had numbered records".to_owned(),
            ),
            0 => ("pass", "kept".to_owned()),
            count => ("fail", format!("broken {count} times")),
        };
        let _ = write!(
            page,
            "<tr><td>{property}<td class=\"{class}\">{verdict}<td>"
        );
        let found = report
            .findings
            .iter()
            .filter(|found| found.property == property);
        for found in found {
            let _ = write!(page, "<p>{}</p>", escape(&found.to_string()));
        }
        page.push_str("</tr>\n");
    }
    page.push_str("</table>\n");
}

/// The unmet conditions and the failures of the run.
fn gaps(run: &RunResult, page: &mut String) {
    let unmet = run.judgement.report.unmet.iter().map(ToString::to_string);
    let others = run.breakdowns.iter().chain(&run.troubles).cloned();
    let lines: Vec<_> = unmet.chain(others).chain(run.silences()).collect();
    if lines.is_empty() {
        return;
    }
    page.push_str("<h2>Gaps and breakdowns</h2>\n");
    for line in lines {
        let _ = writeln!(page, "<p>{}</p>", escape(&line));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flotilla_checker::history::{
        Nanos, Offset, Operation, ProcessNumber, Produce, Produced, RecordValue,
    };
    use flotilla_checker::{Contract, History};

    use super::*;
    use crate::availability::Availability;
    use crate::run::{RunOptions, RunVerdict};

    fn run() -> RunResult {
        let process = ProcessNumber::new(1);
        let mut history = History::new();
        for (number, partition) in [(0, "orders/0"), (1, "orders/1")] {
            let value = RecordValue::new(process, number);
            let request = Produce::new(partition.parse().unwrap(), [value]);
            let call = Operation::call(process, Nanos::new(1_000_000 * number), request);
            let response = Produced::from(Offset::new(0), 1);
            history.push(call.ok(Nanos::new(9_000_000), response));
        }
        let contract = Contract::default();
        let judgement = RunVerdict::of(&history, &contract, &[]);
        RunResult {
            options: RunOptions {
                seed: 4_711,
                length: Duration::from_secs(60),
                faults: vec![FaultKind::Kill, FaultKind::Pause],
                workloads: vec![Workload::Assigned, Workload::Tail],
                rate: 5_000,
            },
            world: "full",
            node_count: 3,
            history,
            contract,
            judgement,
            spans: vec![FaultSpan {
                kind: FaultKind::Kill,
                what: "killed <node> 2".to_owned(),
                begun_at: Nanos::new(1_000_000),
                injected_at: Nanos::new(2_000_000),
                ended_at: Some(Nanos::new(5_000_000)),
                takes_majority: false,
            }],
            troubles: vec!["pause did not begin".to_owned()],
            breakdowns: Vec::new(),
            worked_for: Duration::from_secs(1),
            availability: Availability::default(),
            summary: String::new(),
            world_after: String::new(),
        }
    }

    #[test]
    fn page_shows_the_result_and_the_command() {
        let page = page(&run());
        for wanted in [
            "Chaos run 4711: <span class=\"unknown\">UNKNOWN</span>",
            "chaos run --world full --seed 4711 --seconds 60 --nodes 3 --rate 5000 --faults kill,pause --workloads assigned,tail",
            "<b>2</b>acknowledged",
            "<title>kill: killed &lt;node&gt; 2</title>",
            "latency p99",
            "available",
            "prefers-color-scheme: dark",
            "pause did not begin",
            "nobody ever read there",
        ] {
            assert!(page.contains(wanted), "{wanted}");
        }
        for property in Property::ALL {
            assert!(page.contains(&format!("<td>{property}<td")), "{property}");
        }
        assert_eq!(page.matches("<svg").count(), 2);
    }

    #[test]
    fn page_is_self_contained() {
        let page = page(&run());
        for foreign in ["<script", "<link", "http://", "https://", "url("] {
            assert!(!page.contains(foreign), "{foreign}");
        }
        assert!(!page.contains("<node>"), "what others said is escaped");
    }
}
