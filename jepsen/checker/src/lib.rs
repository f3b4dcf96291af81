//! Checks a run with fault injection: compares the operations of clients and their results with the guarantees.
//!
//! ```text
//!   harness ── operations ──► History ──► judge(history, contract) ──► Report
//!                              │   ▲                                   valid, invalid, unknown
//!                              ▼   │
//!                           JSON lines, EDN
//! ```
//!
//! ```
//! use flotilla_checker::history::{Nanos, Offset, Operation, ProcessNumber, Produce, Produced, RecordValue};
//! use flotilla_checker::{Contract, History, Verdict, judge};
//!
//! let process = ProcessNumber::new(1);
//! let request = Produce::new("orders/0".parse()?, [RecordValue::new(process, 0)]);
//! let call = Operation::call(process, Nanos::new(10), request);
//!
//! let mut history = History::new();
//! history.push(call.ok(Nanos::new(25), Produced::from(Offset::new(0), 1)));
//! let report = judge(&history, &Contract::default());
//! assert_eq!(report.verdict, Verdict::Unknown, "nobody read anything");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A [`History`] is plain data, and [`judge`] is a function of the history and the contract alone: the same input
//! always gives the same verdict. This crate does not depend on the implementation of the cluster, on a client
//! library or on a clock, and it does no I/O. Every check runs in O(n log n), so that a run with millions of
//! operations can be checked on the same machine.
//!
//! Requirements for a history:
//!
//! 1. All times are from one monotonic clock.
//! 2. Every value is sent to one partition, and never reused for another record. Sending it again is a retry.
//! 3. A process does one operation at a time. Overlapping operations of one process are treated as sent in the
//!    order of their invocations.
//! 4. An operation that may have happened has an unknown outcome. Only an operation that definitely did not happen
//!    has failed.
//! 5. Partitions are empty when the run begins, and consumer groups begin at the earliest record.
//! 6. At the end, all available records are read, by consumers or from each replica.

mod check;
mod contract;
pub mod history;
mod report;
#[cfg(test)]
mod tests;
mod view;

pub use check::judge;
pub use contract::{Contract, Demand};
pub use history::History;
pub use report::{Coverage, Finding, Lateness, Loss, Property, Report, Unmet, Verdict};
