//! Change capture from PostgreSQL.

pub(crate) mod changes;
mod connect_rest;
mod continuity;
mod copies;
mod database;
mod lifecycle;
mod migrations;
mod publications;
mod second_decoder;
mod starts;
mod transformations;
mod unknowns;
pub(crate) mod verify;
