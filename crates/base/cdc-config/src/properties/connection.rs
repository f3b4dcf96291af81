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
        "Address of the database in one line: `postgres://user:password@host:5432/name?sslmode=require`, also with several \
         hosts or as `host=… dbname=…`. Other properties that are set have priority.",
    )
    .important(),
    database(
        PropertyKind::String,
        "database.hostname",
        "Host name or IP address of the database, or a list of a primary and its standbys: `db1,db2:5433`.",
    )
    .required(),
    database(PropertyKind::Int, "database.port", "Port of the database, or one for each host.")
        .or("5432")
        .important(),
    database(
        PropertyKind::String,
        "database.targetServerType",
        "Which of the hosts is used: `primary`, `standby`, `prefer-standby`, `any`, or another value of libpq's \
         `target_session_attrs` or pgjdbc's `targetServerType`. The default is `primary` for several hosts, and `any` for one.",
    ),
    database(
        PropertyKind::String,
        "driver.targetServerType",
        "The same as `database.targetServerType`.",
    ),
    database(
        PropertyKind::Boolean,
        "slot.failover",
        "Standbys keep a copy of the replication slot, so the connector continues after a failover. Needs PostgreSQL 17.",
    )
    .or("false")
    .one_of(&["true", "false"]),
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
        "File on the nodes with the certificate authorities of the database, or `system`.",
    ),
    database(
        PropertyKind::String,
        "database.sslcert",
        "File on the nodes with the client's certificate, in PEM or DER format.",
    ),
    database(
        PropertyKind::String,
        "database.sslkey",
        "File on the nodes with the key of the client's certificate, in PEM or DER format.",
    ),
    database(
        PropertyKind::String,
        "database.channelBinding",
        "With `require`, the only login is SCRAM that is bound to the certificate of the server. The other values use no binding.",
    )
    .or("prefer")
    .one_of(&["disable", "prefer", "require"]),
    database(
        PropertyKind::Password,
        "database.sslpassword",
        "Password of the key, if it is encrypted (PKCS #8).",
    ),
];
