//! openraft, compiled for thousands of groups in one process.
//!
//! As published, openraft reserves 1.3 MB of queues for each replica. They are ring buffers, so all of this memory
//! becomes resident while the replica is in use, even if they never hold more than one item. It also fills 35 KB of
//! histograms for each replica, which need 26 MB of tables and which nothing reads. None of this can be configured.
//!
//! `build.rs` therefore edits a copy of the published source: the queues start empty and grow on demand, and the
//! histograms record nothing. No edit concerns the algorithm. Remove this crate when openraft has settings for both.

#![allow(warnings, reason = "the source is that of a third-party crate")]

mod no_histograms;

include!(concat!(env!("OUT_DIR"), "/openraft/lib.rs"));
