//! Headers of calls.

pub(crate) mod cluster_origin;
pub(crate) mod grpc_timeout;
pub(crate) mod trace_parent;
