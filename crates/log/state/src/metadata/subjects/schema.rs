//! A schema with its id. The numbers of fields must never change.

use std::sync::Arc;

use flotilla_types::{SchemaGuid, SchemaId, SchemaType, SubjectName};
use minicbor::{Decode, Encode};

use super::{SchemaMetadata, stored};

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RegisteredSchema {
    #[cbor(n(0), with = "stored")]
    pub id: SchemaId,
    #[cbor(n(1), with = "stored")]
    pub guid: SchemaGuid,
    #[n(2)]
    pub digest: SchemaDigest,
    #[cbor(n(3), with = "stored")]
    pub schema_type: SchemaType,
    #[cbor(n(4), with = "stored")]
    pub text: Arc<str>,
    #[n(5)]
    pub references: Vec<SchemaReference>,
    /// The principal against whose share it counts. `None` for administrators.
    #[n(6)]
    pub(super) payer: Option<String>,
    #[n(7)]
    pub metadata: Option<Box<SchemaMetadata>>,
}

/// Stands for the meaning of a schema in any cluster: its type, its text, its references, the digests of their schemas, and
/// its metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct SchemaDigest(#[cbor(n(0), with = "minicbor::bytes")] [u8; 32]);

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SchemaReference {
    /// How the text refers to the other schema.
    #[n(0)]
    pub name: String,
    #[cbor(n(1), with = "stored")]
    pub subject: SubjectName,
    #[n(2)]
    pub version: u32,
    /// The schema of that version.
    #[cbor(n(3), with = "stored")]
    pub id: SchemaId,
}

impl SchemaDigest {
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    pub const fn to_bytes(self) -> [u8; 32] {
        self.0
    }

    /// The GUID of a schema that was not imported with one.
    pub fn to_guid(self) -> SchemaGuid {
        SchemaGuid::from_bytes(std::array::from_fn(|index| self.0[index]))
    }
}

impl SchemaReference {
    pub(super) fn is_to(&self, subject: &SubjectName, version: u32) -> bool {
        self.subject == *subject && self.version == version
    }
}
