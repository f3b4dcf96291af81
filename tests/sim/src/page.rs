//! The report about many runs, with the details of one of them.

use std::fmt::Write as _;
use std::fs::File;
use std::time::Duration;

use flotilla_chaos_page::{Band, STYLE, Series, charts, escape};
use flotilla_checker::{History, Property};

use crate::children::{Task, run_one};
use crate::many::{RunArguments, Sums, told_of};
use crate::scenario::Scenario;

/// Properties that are not tested, because no client creates or deletes topics.
const UNTRIED: [Property; 2] = [Property::CreatedTopic, Property::DeletedTopic];

/// Renders the report. The run that it shows in detail is repeated for this.
pub(crate) fn page(
    sums: &Sums,
    took: Duration,
    arguments: &RunArguments,
) -> anyhow::Result<String> {
    let shown = match sums.broken.first() {
        Some((task, _)) => task.clone(),
        None => {
            let scenario = arguments.scenario.unwrap_or(Scenario::Crashes);
            Task::new(scenario, arguments.from, arguments.faulty_ms)
        }
    };
    let verdict = sums.verdict();
    Ok(include_str!("report.html")
        .replace("{style}", STYLE)
        .replace("{verdict}", verdict)
        .replace("{class}", &verdict.to_lowercase())
        .replace("{line}", &escape(&sums.line(took)))
        .replace("{from}", &arguments.from.to_string())
        .replace("{to}", &(arguments.from + arguments.seeds - 1).to_string())
        .replace("{faulty_s}", &(arguments.faulty_ms / 1_000).to_string())
        .replace("{took_s}", &format!("{:.0}", took.as_secs_f64()))
        .replace("{broken}", &broken(sums))
        .replace("{promises}", &promises(sums))
        .replace("{faults}", &faults(sums))
        .replace("{shown}", &shown.seed.to_string())
        .replace("{charts}", &over_time(&shown)?))
}

fn broken(sums: &Sums) -> String {
    if sums.broken.is_empty() {
        return "<p>No promise was broken in any run.</p>".to_owned();
    }
    let runs = sums.broken.iter();
    let told = runs.map(|(task, outcome)| escape(&told_of(task, outcome)));
    told.map(|told| format!("<pre>{told}</pre>")).collect()
}

fn promises(sums: &Sums) -> String {
    let mut rows = String::new();
    for property in Property::ALL {
        let name = property.name();
        let runs = sums.broken.iter();
        let count = runs
            .filter(|(_, run)| run.broken.contains_key(name))
            .count();
        let (class, verdict) = match count {
            0 if UNTRIED.contains(&property) => ("unknown", "not tried".to_owned()),
            0 => ("pass", "kept".to_owned()),
            count => ("fail", format!("broken in {count} runs")),
        };
        // Writing to a `String` cannot fail, here and below.
        let _ = writeln!(rows, "<tr><td>{name}<td class=\"{class}\">{verdict}</tr>");
    }
    rows
}

fn faults(sums: &Sums) -> String {
    let mut rows = String::new();
    for (name, count) in &sums.faults {
        let _ = writeln!(rows, "<tr><td>{name}<td>{count}</tr>");
    }
    rows
}

fn over_time(task: &Task) -> anyhow::Result<String> {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("history.jsonl");
    let outcome = run_one(task, Some(&path))?;
    // A run that crashed leaves no history.
    let Ok(file) = File::open(&path) else {
        return Ok("<p>It crashed.</p>".to_owned());
    };
    let series = Series::of(&History::read_json_lines(file)?);
    let seconds = |ms: u64| ms as f64 / 1e3;
    let bands = outcome.faults.into_iter().map(|fault| Band {
        start: seconds(fault.begun_ms),
        end: seconds(fault.ended_ms),
        what: fault.name,
    });
    Ok(charts(&series, &bands.collect::<Vec<_>>()))
}
