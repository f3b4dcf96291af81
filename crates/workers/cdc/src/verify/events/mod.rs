//! Reads rows out of events, and makes the events of repairs.

mod avro;
mod fields;
mod former_keys;
mod json;
mod reader;
mod renderer;

pub(super) use self::avro::RecordDecoder;
pub(super) use self::fields::{
    ABSENT, DEFAULT, FLAGS, Fields, NOT_SENT, NULL, OR_NULL, UNCHANGED, checksums,
};
pub(super) use self::former_keys::FormerKeys;
pub(super) use self::json::payload;
pub(super) use self::reader::{EventReader, Meaning};
pub(super) use self::renderer::{Deletes, Renderer};
