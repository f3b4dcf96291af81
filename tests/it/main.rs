//! The integration tests, in one binary.
//!
//! Except for `reference_pages`, each file tests a cluster of real processes through its public
//! interfaces. Tests of a single node with its settings, ports and directory are in the crate of the binary.

#![allow(
    clippy::unwrap_used,
    clippy::too_many_lines,
    reason = "a test fails by panicking, and reads best in one piece"
)]

mod capture;
mod cluster;
mod groups;
mod grpc;
mod http;
mod kafka;
mod log;
mod operations;
mod push;
mod queues;
mod reference_pages;
mod releases;
mod security;
mod services;
mod subjects;
mod support;
mod text;
mod topics;
mod transactions;
