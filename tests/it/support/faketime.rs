//! Gives a node another time, with libfaketime.

use std::fs;

use flotilla_harness::cluster::Node;

/// Sets the wall clock of the node from its next start: `+2d`, or `@2026-01-31 12:00:00` in UTC.
pub(crate) fn set_clock(node: &mut Node, time: &str) {
    node.set_environment(&[
        ("LD_PRELOAD", &library()),
        ("FAKETIME", time),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
        ("DONT_FAKE_MONOTONIC", "1"),
        ("TZ", "UTC"),
    ]);
}

/// Makes all clocks of the node run faster from its next start.
pub(crate) fn speed_up_clocks(node: &mut Node, factor: u32) {
    node.add_environment("LD_PRELOAD", &library());
    node.add_environment("FAKETIME", &format!("+0 x{factor}"));
}

fn library() -> String {
    let libraries = fs::read_dir("/usr/lib").unwrap().flatten();
    let mut found = libraries.map(|entry| entry.path().join("faketime/libfaketimeMT.so.1"));
    let found = found.find(|path| path.is_file());
    let library = found.expect("the Debian package libfaketime is installed");
    library.to_str().unwrap().to_owned()
}
