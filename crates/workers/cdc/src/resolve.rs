//! The settings of a connector on this node: with the values of placeholders and secrets.

use std::time::Duration;

use flotilla_cdc_config::{
    ConnectorSettings, Generation, Placeholder, PlaceholderSource, Properties, TargetServer,
    TlsMode, substitute,
};
use flotilla_client::Principal;
use flotilla_client::internal::{connector_generation, owner_rights};
use flotilla_compute::Share;
use flotilla_net::ClientIdentity;
use flotilla_postgres::{
    Host, ServerPin, Session, Source, Target, TlsMode as PostgresTls, TlsSettings,
};
use flotilla_secrets::{connector_place, is_sealed};

use crate::access::OwnedConnector;
use crate::context::Context;
use crate::error::CaptureError;
use crate::progress::OwnSlot;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// With the timeout of the connection that checks it, a silent connection is noticed after at most 18 seconds.
const QUIET_TIMEOUT: Duration = Duration::from_secs(5);

/// The settings, and the database that they name. All connections of the source go to one server.
pub(crate) async fn resolve(
    connector: &OwnedConnector,
    context: &Context,
    slot: &OwnSlot,
) -> Result<(ConnectorSettings, Source), CaptureError> {
    let resolved = with_secrets(connector, context)?;
    let mut settings = parse(connector, resolved).await?;
    if slot.has_plain_name {
        settings.use_plain_name();
    }
    let mut source = source(connector, &settings, context)?;
    source.slot = slot
        .exists
        .then(|| self::own_name(&settings, slot).to_owned());
    Ok((settings, source))
}

/// The properties with the values of their secrets. The error contains none.
pub(crate) fn with_secrets(
    connector: &OwnedConnector,
    context: &Context,
) -> Result<Properties, CaptureError> {
    let opened = open(
        connector.work.name.as_str(),
        &connector.work.properties,
        context,
    )?;
    let resolved = substitute(&opened, |placeholder| {
        value(placeholder, connector, context)
    });
    resolved.map_err(|error| CaptureError::Permanent(error.to_string()))
}

pub(crate) async fn parse(
    connector: &OwnedConnector,
    resolved: Properties,
) -> Result<ConnectorSettings, CaptureError> {
    let name = connector.work.name.as_str();
    let owner = owner_rights(&connector.owner)
        .principal
        .clone()
        .unwrap_or_else(Principal::node);
    let (share, own_name) = (Share::of(&owner), name.to_owned());
    let generation = Generation::from_number(connector_generation(&connector.details));
    let parse = move || generation.parse(&own_name, &resolved);
    let parsed = flotilla_compute::run(&share, parse).await;
    let parsed = parsed.map_err(|error| CaptureError::Transient(error.to_string()))?;
    let parsed = parsed.map_err(|error| CaptureError::Permanent(error.to_string()))?;
    Ok(parsed.settings)
}

/// Connects to the database of a connector.
pub(crate) async fn connect(
    connector: &OwnedConnector,
    context: &Context,
    slot: &OwnSlot,
) -> Result<(Session, ConnectorSettings), CaptureError> {
    let (settings, source) = resolve(connector, context, slot).await?;
    let session = Session::connect(&source).await?;
    Ok((session, settings))
}

/// The slot that belongs to a connector. Another one may be configured by now.
pub(crate) fn own_name<'a>(settings: &'a ConnectorSettings, slot: &'a OwnSlot) -> &'a str {
    match slot.name.as_str() {
        "" => &settings.slot,
        name => name,
    }
}

/// Decrypts the secrets.
fn open(
    name: &str,
    properties: &Properties,
    context: &Context,
) -> Result<Properties, CaptureError> {
    let opened = properties.iter().map(|(key, value)| {
        if !is_sealed(value) {
            return Ok((key.clone(), value.clone()));
        }
        let Some(keys) = &context.secret_keys else {
            return Err(CaptureError::Permanent(format!(
                "{key} is encrypted, and this node has no secrets.key_file"
            )));
        };
        let opened = keys.open(&connector_place(name, key), value);
        let opened = opened
            .map_err(|error| CaptureError::Permanent(format!("cannot decrypt {key}: {error}")))?;
        Ok((key.clone(), opened))
    });
    opened.collect()
}

fn value(
    placeholder: &Placeholder,
    connector: &OwnedConnector,
    context: &Context,
) -> Result<String, String> {
    match &placeholder.source {
        PlaceholderSource::Variable { name } => context.secrets.variable(connector, name),
        PlaceholderSource::File { path, key } => {
            let text = context.secrets.file(connector, path)?;
            let Some(key) = key else {
                return Ok(text);
            };
            let lines = text.lines().filter_map(|line| line.split_once('='));
            let mut values = lines.filter(|(name, _)| name.trim() == key);
            let value = values.next().map(|(_, value)| value.trim().to_owned());
            value.ok_or_else(|| format!("the file has no line {key}=..."))
        }
    }
}

pub(crate) fn source(
    connector: &OwnedConnector,
    settings: &ConnectorSettings,
    context: &Context,
) -> Result<Source, CaptureError> {
    let database = &settings.database;
    let file = |property: &str, path: &Option<String>| {
        let path = path
            .as_ref()
            .map(|path| context.secrets.tls_file(connector, path));
        path.transpose().map_err(|error| {
            CaptureError::Permanent(format!("cannot use the file in {property}: {error}"))
        })
    };
    let certificate = file("database.sslcert", &database.certificate)?;
    let identity = certificate.zip(file("database.sslkey", &database.key)?);
    let hosts = database.hosts.iter().map(|host| Host {
        name: host.name.clone(),
        port: host.port,
    });
    Ok(Source {
        hosts: hosts.collect(),
        target: match database.target {
            TargetServer::Any => Target::Any,
            TargetServer::Primary => Target::Primary,
            TargetServer::Standby => Target::Standby,
            TargetServer::PreferStandby => Target::PreferStandby,
            TargetServer::ReadOnly => Target::ReadOnly,
        },
        slot: None,
        database: database.name.clone(),
        user: database.user.clone(),
        password: database.password.clone(),
        tls: TlsSettings {
            mode: match database.tls {
                TlsMode::Disable => PostgresTls::Disable,
                TlsMode::Prefer => PostgresTls::Prefer,
                TlsMode::Require => PostgresTls::Require,
                TlsMode::VerifyCa => PostgresTls::VerifyCa,
                TlsMode::VerifyFull => PostgresTls::VerifyFull,
            },
            authorities: file("database.sslrootcert", &database.authorities)?,
            needs_channel_binding: database.needs_channel_binding,
            identity: identity.map(|(certificate, key)| ClientIdentity {
                certificate,
                key,
                password: database.key_password.clone(),
            }),
        },
        application: format!("flotilla connector {}", connector.work.name),
        connect_limit: CONNECT_TIMEOUT,
        quiet_timeout: QUIET_TIMEOUT,
        outbound: context.outbound.clone(),
        pin: Some(ServerPin::default()),
    })
}
