//! Fault injection: clients use a cluster while faults are injected. All operations and their results are recorded,
//! and `flotilla-checker` verifies whether the guarantees were kept.
//!
//! ```text
//!   workloads ── operations ──► recorder ──► History ──► judge ──► verdict, report
//!       │                          ▲
//!       ▼                          │ faults
//!    cluster ◄── World ◄── nemesis ┘  ◄── schedule, from the seed alone
//! ```
//!
//! The interface to the nodes is the trait [`World`], which starts and ends faults. [`FullWorld`] runs real
//! processes with connections that can be interrupted and, if possible, disks whose power can be cut. It includes
//! an operator who replaces nodes that are lost or refuse to start. [`ContainerWorld`] uses containers that are
//! managed with compose. This crate uses the broker only through the public client and HTTP.

mod accounting;
mod availability;
mod captured;
mod completion;
mod container_world;
mod exit_log;
mod fault;
mod figures;
mod files;
mod final_phase;
mod full_world;
mod histories;
mod leaders;
mod nemesis;
mod payload;
mod recorder;
mod report;
mod resumption;
mod run;
mod stop_check;
#[cfg(test)]
mod tests;
mod workload;
mod world;

pub use availability::{Availability, Silence};
pub use container_world::ContainerWorld;
pub use fault::{Fault, FaultKind, UnknownFaultError};
pub use figures::{Figure, FigureOptions, Measure, Measured, UnknownFigureError};
pub use files::write_files;
pub use full_world::{FullWorld, NodeOptions};
pub use histories::{CaptureHistory, HistoryOptions, HistoryVerdict, run_histories};
pub use leaders::busiest_leader;
pub use nemesis::{FaultSpan, Nemesis, Schedule, ScheduleOptions, Step};
pub use recorder::{Pending, ProcessLog, Recorder};
pub use report::page;
pub use run::{CheckResult, RunOptions, RunResult, RunVerdict, execute_run};
pub use workload::{ContextOptions, LoadedTopic, UnknownWorkloadError, Workload, WorkloadContext};
pub use world::{FaultNote, World};
