//! The settings of a connector on this node: with the values of placeholders and secrets.

use std::time::Duration;

use flotilla_cdc_config::{
    ConnectorSettings, Placeholder, PlaceholderSource, Properties, TlsMode, substitute,
};
use flotilla_client::admin::ConnectorDescription;
use flotilla_compute::Share;
use flotilla_postgres::{Session, Source, TlsMode as PostgresTls, TlsSettings};
use flotilla_secrets::{connector_place, is_sealed, read_secret_file, read_secret_variable};

use crate::context::Context;
use crate::error::CaptureError;
use crate::progress::OwnSlot;

/// Variables that connectors can read begin with this, so that a connector cannot send others to its database.
const VARIABLE_PREFIX: &str = "FLOTILLA_SECRET_";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The settings, and the database that they name.
pub(crate) async fn resolve(
    connector: &ConnectorDescription,
    context: &Context,
    slot: &OwnSlot,
) -> Result<(ConnectorSettings, Source), CaptureError> {
    let name = connector.name.as_str();
    let opened = open(name, &connector.properties, context)?;
    let resolved = substitute(&opened, |placeholder| value(placeholder, context));
    let resolved = resolved.map_err(|error| CaptureError::Permanent(error.to_string()))?;
    let (share, own_name) = (Share::of(&context.creator), name.to_owned());
    let parsed = flotilla_compute::run(&share, move || {
        ConnectorSettings::parse(&own_name, &resolved)
    })
    .await;
    let parsed = parsed.map_err(|error| CaptureError::Transient(error.to_string()))?;
    let parsed = parsed.map_err(|error| CaptureError::Permanent(error.to_string()))?;
    let mut settings = parsed.settings;
    if slot.has_plain_name {
        settings.use_plain_name();
    }
    let source = source(name, &settings, context);
    Ok((settings, source))
}

/// Connects to the database of a connector.
pub(crate) async fn connect(
    connector: &ConnectorDescription,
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

fn value(placeholder: &Placeholder, context: &Context) -> Result<String, String> {
    match &placeholder.source {
        PlaceholderSource::Variable { name } => {
            let name = if name.starts_with(VARIABLE_PREFIX) {
                name.clone()
            } else {
                format!("{VARIABLE_PREFIX}{name}")
            };
            read_secret_variable(&name)
                .map_err(|_| format!("set the environment variable {name} of the nodes"))
        }
        PlaceholderSource::File { path, key } => {
            let text = read_secret_file(path, &context.secrets_directory)?;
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

fn source(name: &str, settings: &ConnectorSettings, context: &Context) -> Source {
    let database = &settings.database;
    let file = |name: &Option<String>| {
        name.as_ref()
            .map(|name| context.secrets_directory.join(name))
    };
    Source {
        host: database.host.clone(),
        port: database.port,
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
            authorities: file(&database.authorities),
            certificate: file(&database.certificate),
            key: file(&database.key),
        },
        application: format!("flotilla connector {name}"),
        connect_limit: CONNECT_TIMEOUT,
        outbound: context.outbound.clone(),
    }
}
