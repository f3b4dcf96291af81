//! What a connector that writes Avro needs of the schema registry.
//!
//! The pipeline makes schemas and bodies without I/O. The capture gets the id of each schema before its first record, and puts it
//! in front of the bodies. The id is thus a part of the key, and decides about the partition.

mod column_names;
mod fields;
mod new_fields;
mod registry;

pub(crate) use self::column_names::column_name_warning;
pub(crate) use self::fields::key_fields;
pub(crate) use self::new_fields::explain_new_fields;
pub(crate) use self::registry::{Registered, Registry, framed};
