//! Functions that the tests of several areas share.

pub(crate) mod environment;
pub(crate) mod faketime;
pub(crate) mod interfaces;
pub(crate) mod raw_api;
pub(crate) mod retries;
pub(crate) mod topics;
