//! The connections between nodes.
//!
//! ```text
//!   raft group 7 --\                                        /--> raft group 7
//!   raft group 8 ----> control connection: votes, heartbeats ---------> raft group 8
//!   raft group 9 --/   data connection:    log entries            \--> raft group 9
//!                      probe connection:   one large ping per second
//!                      snapshot connection, when needed
//! ```
//!
//! Each node opens three connections to every peer. All groups share them. The messages are frames directly on TCP,
//! because HTTP/2 between nodes cost a fifth of the processor time of every batch. Every request has an ID, and
//! either gets its response within a timeout or fails. A request that did neither would block log purging
//! forever.

mod absence;
mod address_book;
mod affiliation;
mod append_run;
mod clocks;
mod connection;
mod connector;
mod frame;
mod hello;
mod incoming_appends;
mod inquiry;
mod link;
mod message;
mod network;
mod opening;
mod outage;
mod outgoing_snapshots;
mod queue;
mod reception;
mod reports;
mod server;
mod trust;
mod wire;

#[cfg(test)]
mod append_run_test;

pub(crate) use absence::{Absences, Attendance};
pub(crate) use affiliation::{Acquaintance, Standing};
pub use clocks::WallClock;
pub(crate) use connection::{LinkState, PeerConnection};
pub use connector::{ConnectError, Connector, Destination, TcpConnector};
pub(crate) use frame::FrameKind;
pub(crate) use hello::Credentials;
pub use inquiry::serve_inquiry;
pub(crate) use inquiry::{Inquiry, InquiryError, Respondent};
pub(crate) use link::{Links, PeerLink};
pub(crate) use network::NetworkFactory;
pub(crate) use outgoing_snapshots::OutgoingSnapshots;
pub use reports::PeerReport;
pub(crate) use reports::is_reached_by_others;
pub use server::PeerServer;
pub use wire::PeerStream;
