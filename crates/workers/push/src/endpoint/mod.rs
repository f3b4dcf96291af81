//! Requests to the endpoint of a subscription.

pub(crate) mod access_token;
pub(crate) mod cloud_event;
pub(crate) mod recipient;
pub(crate) mod recipients;
pub(crate) mod secret;
pub(crate) mod signature;
