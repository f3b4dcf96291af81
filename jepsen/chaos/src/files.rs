//! The files that a run writes: `history.jsonl`, `history.edn`, `faults.txt`, `silences.txt`, `judgement.txt`,
//! `world.txt`, `report.html`, and the logs of the nodes.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, BufWriter};
use std::path::Path;

use crate::report::page;
use crate::run::RunResult;

/// Writes all files to this directory, which is created if it does not exist.
pub fn write_files(run: &RunResult, directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    let create = |name: &str| File::create(directory.join(name)).map(BufWriter::new);
    run.history.write_json_lines(create("history.jsonl")?)?;
    run.history.write_edn(create("history.edn")?)?;
    fs::write(directory.join("faults.txt"), faults(run))?;
    fs::write(directory.join("silences.txt"), lines(run.silences()))?;
    fs::write(directory.join("world.txt"), &run.world_after)?;
    fs::write(directory.join("judgement.txt"), judgement(run))?;
    fs::write(directory.join("report.html"), page(run))
}

/// One line per fault: begin and end in seconds, kind and description.
fn faults(run: &RunResult) -> String {
    let mut text = String::new();
    for span in &run.spans {
        let seconds = |nanos: u64| nanos as f64 / 1e9;
        let begun = seconds(span.begun_at.get());
        let ended = span.ended_at.map_or(f64::NAN, |at| seconds(at.get()));
        let (kind, what) = (span.kind, &span.what);
        // Writing to a `String` cannot fail.
        let _ = writeln!(text, "{begun:9.3} {ended:9.3} {kind}: {what}");
    }
    text
}

fn judgement(run: &RunResult) -> String {
    let mut text = run.judgement.report.to_string();
    text.push_str(&lines(run.remarks()));
    text.push_str(&run.judgement.line(run.options.seed));
    text.push('\n');
    text
}

fn lines(texts: Vec<String>) -> String {
    let lines = texts.into_iter().map(|text| text + "\n");
    lines.collect()
}
