//! The connection to the database: its hosts, the login and TLS.

mod hosts;
mod keywords;
#[cfg(test)]
mod tests;
pub(crate) mod url;

use crate::reader::Reader;
use crate::{Database, TlsMode};

/// The value of `database.sslrootcert` for the authorities of the operating system.
const SYSTEM: &str = "system";

pub(crate) fn read(reader: &mut Reader) -> Database {
    let hosts = hosts::read(reader);
    let target = hosts::read_target(reader, hosts.len());
    let mut database = Database {
        hosts,
        target,
        has_failover_slot: has_failover_slot(reader),
        name: reader.required_text("database.dbname"),
        user: reader.required_text("database.user"),
        password: reader.text("database.password"),
        tls: match reader.choice("database.sslmode") {
            "disable" => TlsMode::Disable,
            "require" => TlsMode::Require,
            "verify-ca" => TlsMode::VerifyCa,
            "verify-full" => TlsMode::VerifyFull,
            _ => TlsMode::Prefer,
        },
        authorities: reader.text("database.sslrootcert"),
        certificate: reader.text("database.sslcert"),
        key: reader.text("database.sslkey"),
        key_password: reader.given("database.sslpassword").map(str::to_owned),
        needs_channel_binding: needs_channel_binding(reader),
    };
    if database.authorities.as_deref() == Some(SYSTEM) {
        if database.tls != TlsMode::VerifyFull && reader.known("database.sslmode").is_some() {
            let message = "must be verify-full with database.sslrootcert=system: public authorities sign certificates for anyone";
            reader.error("database.sslmode", message);
        }
        (database.authorities, database.tls) = (None, TlsMode::VerifyFull);
    }
    match (&database.certificate, &database.key) {
        (Some(_), None) => reader.warn("database.sslcert", "has no effect without database.sslkey"),
        (None, Some(_)) => reader.warn("database.sslkey", "has no effect without database.sslcert"),
        _ => {}
    }
    database
}

fn has_failover_slot(reader: &mut Reader) -> bool {
    const NAME: &str = "slot.failover";
    if !reader.is_lenient() {
        return reader.flag(NAME);
    }
    // The earlier release has accepted any value.
    let value = reader.known(NAME);
    value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

fn needs_channel_binding(reader: &mut Reader) -> bool {
    const NAME: &str = "database.channelBinding";
    if !reader.is_lenient() {
        return reader.choice(NAME) == "require";
    }
    if reader.known(NAME) == Some("require") {
        reader.warn(
            NAME,
            "has no effect, because the configuration was stored before all nodes supported it: change any property when all \
             nodes are upgraded",
        );
    }
    false
}
