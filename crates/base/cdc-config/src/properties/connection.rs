//! Properties of the connector as a whole, and of its connection to the database.

use crate::property::{Property, PropertyGroup, PropertyKind, Support};

const fn connector(
    kind: PropertyKind,
    name: &'static str,
    documentation: &'static str,
) -> Property {
    Property::new(PropertyGroup::Connector, kind, name, documentation)
}

const fn database(kind: PropertyKind, name: &'static str, documentation: &'static str) -> Property {
    Property::new(PropertyGroup::Database, kind, name, documentation)
}

pub(super) const PROPERTIES: &[Property] = &[
    connector(
        PropertyKind::String,
        "connector.class",
        "`io.debezium.connector.postgresql.PostgresConnector` for the defaults of Debezium. Leave it out for Flotilla's own.",
    )
    .important(),
    connector(
        PropertyKind::String,
        "name",
        "Name of the connector, for files that contain it.",
    ),
    connector(
        PropertyKind::Int,
        "tasks.max",
        "A connector always has one task.",
    )
    .or("1")
    .unimportant(Support::Full),
    database(
        PropertyKind::String,
        "database.url",
        "Address of the database in one line: `postgres://user:password@host:5432/name?sslmode=require`. Other properties that \
         are set have priority.",
    )
    .important(),
    database(
        PropertyKind::String,
        "database.hostname",
        "Host name or IP address of the database.",
    )
    .required(),
    database(PropertyKind::Int, "database.port", "Port of the database.")
        .or("5432")
        .important(),
    database(
        PropertyKind::String,
        "database.user",
        "User who may read the tables and replicate.",
    )
    .required(),
    database(
        PropertyKind::Password,
        "database.password",
        "Password of the user. Write `${env:NAME}` or `${file:PATH}`, so that the configuration does not contain it.",
    )
    .important(),
    database(PropertyKind::String, "database.dbname", "Name of the database.").required(),
    database(
        PropertyKind::String,
        "database.sslmode",
        "Whether the connection is encrypted, and what is checked, as in PostgreSQL. `allow` is the same as `prefer`.",
    )
    .or("prefer")
    .one_of(&["disable", "allow", "prefer", "require", "verify-ca", "verify-full"]),
    database(
        PropertyKind::String,
        "database.sslrootcert",
        "File on the nodes with the certificate authorities of the database.",
    ),
    database(
        PropertyKind::String,
        "database.sslcert",
        "File on the nodes with the client's certificate.",
    ),
    database(
        PropertyKind::String,
        "database.sslkey",
        "File on the nodes with the key of the client's certificate.",
    ),
];
