//! Tests the checks with handwritten, generated and large histories.

mod bad;
mod captures;
mod compacted;
mod deliveries;
mod forms;
mod generated;
mod good;
mod large;
mod queues;
mod runs;
mod scenario;
mod schedules;
mod simulation;
mod transactions;
