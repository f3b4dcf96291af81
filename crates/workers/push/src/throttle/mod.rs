//! Limits the load on the endpoint.

pub(crate) mod recovery;
pub(crate) mod window;
