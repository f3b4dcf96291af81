//! Benchmarks: reproducible measurements of the speed and the resource usage of Flotilla.
//!
//! ```text
//!   arguments ─► scenarios ─► Report ─► table or JSON on stdout, JSON under results/
//!                   │  real processes by flotilla_harness::cluster
//!                   └─ engine: the journal and a plain RocksDB under the same load, each run
//!                      in a process of its own
//! ```
//!
//! The comparison of service calls with NATS is a package of its own in `benches/compare`, which uses this library.
//!
//! Results are reported with their range and with the other load on the machine. The benchmarks are not tests: a
//! slow machine does not cause a failure.

pub mod arguments;
pub mod engine;
pub mod machine;
pub mod payloads;
pub mod process;
pub mod report;
pub mod runner;
pub mod scenarios;
pub mod scratch;
pub mod server;
pub mod summary;
