//! The port of the text protocol.

mod commands;
mod failover;
