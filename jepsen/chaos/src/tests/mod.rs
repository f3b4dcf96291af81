//! Short runs with three broker processes that are killed and paused while clients work. They need the broker
//! binary, either in `FLOTILLA_BIN` or built in the same directory.

mod figures;
mod histories;
mod runs;

/// Held by each test that runs a cluster. Two of them overload two cores, and their nodes then miss the timeouts of a run.
static MACHINE: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
