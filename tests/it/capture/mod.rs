//! Change capture from PostgreSQL.

pub(crate) mod changes;
mod connect_rest;
mod continuity;
mod second_decoder;
mod starts;
mod transformations;
