//! Payloads: their validation, and their conversion to and from JSON.

mod decimal;
mod from_json;
pub(crate) mod indexes;
mod scalars;
mod time;
mod to_json;
mod validate;

pub(crate) use self::from_json::from_json;
pub(crate) use self::to_json::to_json;
