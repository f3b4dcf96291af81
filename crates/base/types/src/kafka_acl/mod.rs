//! Kafka's ACLs as they were written, and the facts of a call by which they are evaluated.
//!
//! Kafka's port and the import create them, the metadata stores and evaluates them, and `doctor` examines them.

mod acl;
mod codes;
mod context;
mod host;

pub use acl::{Acl, AclError, AclFields};
pub use codes::{AclOperation, AclPattern, AclPermission, AclResourceType};
pub use context::{AclPurpose, CallContext};
pub use host::AclHost;

/// The only resource of the type `Cluster`.
pub const CLUSTER_NAME: &str = "kafka-cluster";
/// As a literal name, a user or a host: all of them.
pub const WILDCARD: &str = "*";
/// The user of a caller without credentials.
pub const ANONYMOUS_USER: &str = "ANONYMOUS";
