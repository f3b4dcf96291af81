//! The layers that every request passes, on the HTTP port and on the ports of the other REST interfaces.

pub(crate) mod credentials;
pub(crate) mod error_numbers;
pub(crate) mod hosts;
pub(crate) mod majority;
pub(crate) mod meters;
pub(crate) mod origins;
