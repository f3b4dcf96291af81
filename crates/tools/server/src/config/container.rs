//! The defaults in the image. A port on the loopback interface of a container cannot be published. Every other source of
//! settings overrides them, one by one.

use super::address::HostPort;
use super::error::ConfigError;
use super::kind::AUTO;
use super::settings::{LISTEN_HOST, LISTEN_KAFKA, LISTEN_REGISTRY};
use super::written::{Origin, Value, Written};

pub(super) fn set_defaults(written: &mut Written) -> Result<(), ConfigError> {
    for (key, value) in [
        (LISTEN_HOST.key, "0.0.0.0"),
        (LISTEN_KAFKA.key, AUTO),
        (LISTEN_REGISTRY.key, AUTO),
    ] {
        written.set(
            key,
            Value::Text(value.to_owned()),
            Origin::Flag("container"),
        )?;
    }
    Ok(())
}

/// The host that a node advertises if it knows no other: clients on the same machine reach the published ports there. Nodes on
/// other machines cannot, so a node that joins them must be told its address.
pub(super) fn advertised_host(join: &[HostPort]) -> Option<&'static str> {
    join.iter()
        .all(HostPort::is_loopback)
        .then_some("127.0.0.1")
}
