//! The HTTP request to the endpoint of a subscription: its headers and credentials, and the meaning of the response.

mod access_token;
mod attributes;
mod cloud_event;
mod content_type;
mod forwarding;
mod header_encoding;
mod headers;
mod outcome;
mod recipient;
mod recipients;
mod response;
mod secret;
mod signature;
mod token_request;

pub(crate) use self::attributes::{position_id, rfc_3339};
pub(crate) use self::outcome::{Ended, Health, Verdict};
pub(crate) use self::recipient::Recipient;
pub(crate) use self::recipients::Recipients;
pub(crate) use self::secret::Secrets;
