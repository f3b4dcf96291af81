//! Runs a measurement on a real cluster and stores the result.

use flotilla_chaos_cluster::{Disk, find_binary};

use super::MACHINE;
use crate::{Figure, FigureOptions};

/// Goal: a short form of a figure without limits on durations is reached, reports its values, and stores them.
#[tokio::test(flavor = "multi_thread")]
async fn short_measurement_passes_and_is_stored() {
    let _machine = MACHINE.lock().await;
    if let Err(reason) = Disk::can_mount() {
        eprintln!("skipped: {reason}");
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let options = FigureOptions {
        seed: 5,
        rounds: Some(2),
        out: directory.path().to_owned(),
        binary: find_binary().expect("`make dev` builds the binary"),
    };
    let say = |what: &str| eprintln!("{what}");
    let measured = Figure::PowerCuts.measure(&options, &say).await.unwrap();
    assert!(measured.is_reached(), "{}", measured.row());
    assert!(
        measured
            .row()
            .starts_with("| power-cuts | power cuts of all nodes: 2 (at least 2: reached);"),
        "{}",
        measured.row()
    );
    for kept in [
        "figure.json",
        "history.jsonl",
        "judgement.txt",
        "node-3.log",
    ] {
        let kept = directory.path().join("power-cuts").join(kept);
        assert!(kept.exists(), "{}", kept.display());
    }
}

#[test]
fn every_figure_is_found_by_its_name() {
    for figure in Figure::ALL {
        assert_eq!(figure.name().parse(), Ok(figure));
    }
    let unknown = "speed".parse::<Figure>().unwrap_err();
    assert!(
        unknown.to_string().contains("power-cuts, leader-kills"),
        "{unknown}"
    );
}
