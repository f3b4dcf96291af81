//! Reads `config.yaml`. Unknown keys are errors in the section `flotilla` only, because the others belong to the application.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_client::{ClientTls, ClientTlsFiles, Credentials, KeyFiles};
use flotilla_encoding::read_text;
use flotilla_protocol::limits::SERVICE_CALL_MS_MAX;
use flotilla_types::ErrorChain;
use flotilla_types::limits::{SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::{Config, PostgresConfig, Source};
use crate::{ClientConfig, InstanceId};

const FILE_BYTES_MAX: u64 = 1 << 20;

/// Why a configuration file cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    #[error("cannot read {}", path.display())]
    Unreadable {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{file}: {problem}")]
    Invalid { file: String, problem: String },
}

type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

#[derive(Default, Deserialize)]
struct Written {
    server: Option<Server>,
    repositories: Option<Repositories>,
    flotilla: Option<Flotilla>,
}

/// Ports are strings, because they are often quoted.
#[derive(Default, Deserialize)]
struct Server {
    host: Option<String>,
    advertised_host: Option<String>,
    grpc_port: Option<String>,
    http_port: Option<String>,
    accepts_direct_calls: Option<bool>,
}

#[derive(Deserialize)]
struct Repositories {
    postgres: Option<Postgres>,
}

#[derive(Deserialize)]
struct Postgres {
    host: Option<String>,
    port: Option<String>,
    #[serde(alias = "username")]
    user: Option<String>,
    password: Option<String>,
    #[serde(alias = "dbname", alias = "db")]
    database: Option<String>,
    sslmode: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Flotilla {
    bootstrap: Option<Bootstrap>,
    token_file: Option<PathBuf>,
    tls: Option<bool>,
    ca_file: Option<PathBuf>,
    certificate_file: Option<PathBuf>,
    key_file: Option<PathBuf>,
    instance_id: Option<String>,
    metadata: Option<BTreeMap<String, String>>,
    lease_ms: Option<u32>,
    max_attempts: Option<u32>,
    backoff_min_ms: Option<u32>,
    backoff_max_ms: Option<u32>,
    handler_timeout_ms: Option<u32>,
    call_timeout_ms: Option<u32>,
    start_timeout_ms: Option<u32>,
    stop_timeout_ms: Option<u32>,
    health_interval_ms: Option<u32>,
    failover_timeout_ms: Option<u32>,
}

#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "expected addresses such as 127.0.0.1:7400, as a list or with commas"
)]
enum Bootstrap {
    Text(String),
    List(Vec<String>),
}

pub(super) fn load(path: &Path, variables: Variables<'_>) -> Result<Config, ConfigError> {
    let source = Source {
        name: path.display().to_string(),
        text: read(path)?.into(),
    };
    let written = parse::<Option<Written>>(&source)?.unwrap_or_default();
    let directory = path.parent().unwrap_or(path);
    match resolve(written, directory, variables) {
        Ok(config) => Ok(Config { source, ..config }),
        Err(problem) => Err(ConfigError::Invalid {
            file: source.name,
            problem,
        }),
    }
}

pub(super) fn parse<T: DeserializeOwned>(source: &Source) -> Result<T, ConfigError> {
    // A snippet could show a password.
    let options = serde_saphyr::options! { strict_booleans: true, with_snippet: false };
    serde_saphyr::from_str_with_options(&source.text, options).map_err(|error| {
        ConfigError::Invalid {
            file: source.name.clone(),
            problem: error.render_with_formatter(&serde_saphyr::UserMessageFormatter),
        }
    })
}

fn read(path: &Path) -> Result<String, ConfigError> {
    let mut bytes = Vec::new();
    let read =
        File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    let length = read.map_err(|source| ConfigError::Unreadable {
        path: path.to_owned(),
        source,
    })?;
    let invalid = |problem| ConfigError::Invalid {
        file: path.display().to_string(),
        problem,
    };
    if length as u64 > FILE_BYTES_MAX {
        return Err(invalid("the file is larger than 1 MiB".to_owned()));
    }
    read_text(&bytes)
        .map(Into::into)
        .map_err(|error| invalid(error.to_string()))
}

fn resolve(written: Written, directory: &Path, variables: Variables<'_>) -> Result<Config, String> {
    let mut config = Config::default();
    let (server, own) = (
        written.server.unwrap_or_default(),
        written.flotilla.unwrap_or_default(),
    );
    config.server.host = server.host.unwrap_or(config.server.host);
    config.server.advertised_host = server.advertised_host;
    config.server.grpc_port = port("server.grpc_port", server.grpc_port)?;
    config.server.http_port = port("server.http_port", server.http_port)?;
    config.server.accepts_direct_calls = server.accepts_direct_calls.unwrap_or_default();
    if let Some(Postgres {
        host,
        port: written,
        user,
        password,
        database,
        sslmode,
    }) = written.repositories.and_then(|all| all.postgres)
    {
        let (host, port) = (
            host.unwrap_or_else(|| "localhost".to_owned()),
            port("repositories.postgres.port", written)?,
        );
        config.postgres = Some(PostgresConfig {
            host,
            port: port.unwrap_or(5432),
            user,
            password,
            database,
            sslmode,
        });
    }
    config.cluster = cluster(&own, directory, variables)?;
    let id = variables("FLOTILLA_INSTANCE_ID").or_else(|| own.instance_id.clone());
    config.instance_id = id
        .as_deref()
        .map(InstanceId::parse)
        .transpose()
        .map_err(|error| error.to_string())?;
    config.metadata = own.metadata.clone().unwrap_or_default();
    set_limits(&mut config, &own)?;
    Ok(config)
}

fn set_limits(config: &mut Config, own: &Flotilla) -> Result<(), String> {
    config.max_attempts =
        within("max_attempts", own.max_attempts, 1..=u32::MAX)?.unwrap_or(config.max_attempts);
    for (key, written, range, duration) in [
        (
            "lease_ms",
            own.lease_ms,
            SESSION_TIMEOUT_MS_MIN..=SESSION_TIMEOUT_MS_MAX,
            &mut config.lease,
        ),
        (
            "backoff_min_ms",
            own.backoff_min_ms,
            1..=u32::MAX,
            &mut config.backoff_min,
        ),
        (
            "backoff_max_ms",
            own.backoff_max_ms,
            1..=u32::MAX,
            &mut config.backoff_max,
        ),
        (
            "handler_timeout_ms",
            own.handler_timeout_ms,
            1..=u32::MAX,
            &mut config.handler_timeout,
        ),
        (
            "call_timeout_ms",
            own.call_timeout_ms,
            1..=SERVICE_CALL_MS_MAX,
            &mut config.call_timeout,
        ),
        (
            "start_timeout_ms",
            own.start_timeout_ms,
            1..=u32::MAX,
            &mut config.start_timeout,
        ),
        (
            "stop_timeout_ms",
            own.stop_timeout_ms,
            1..=u32::MAX,
            &mut config.stop_timeout,
        ),
        (
            "health_interval_ms",
            own.health_interval_ms,
            1..=u32::MAX,
            &mut config.health_interval,
        ),
        (
            "failover_timeout_ms",
            own.failover_timeout_ms,
            1..=u32::MAX,
            &mut config.failover_timeout,
        ),
    ] {
        *duration = within(key, written, range)?
            .map_or(*duration, |millis| Duration::from_millis(millis.into()));
    }
    config.direct_calls.timeout = config.call_timeout;
    Ok(())
}

fn cluster(
    own: &Flotilla,
    directory: &Path,
    variables: Variables<'_>,
) -> Result<Option<ClientConfig>, String> {
    let written = own.bootstrap.as_ref().map(|bootstrap| match bootstrap {
        Bootstrap::Text(text) => text.clone(),
        Bootstrap::List(list) => list.join(","),
    });
    let Some(bootstrap) = variables("FLOTILLA_BOOTSTRAP").or(written) else {
        return Ok(None);
    };
    let mut config = ClientConfig::new(
        bootstrap
            .split(',')
            .map(str::trim)
            .filter(|address| !address.is_empty()),
    );
    let file = |path: &Option<PathBuf>| path.as_ref().map(|path| directory.join(path));
    let token = match variables("FLOTILLA_TOKEN") {
        None => file(&own.token_file)
            .as_deref()
            .map(read)
            .transpose()
            .map_err(|error| ErrorChain(&error).to_string())?,
        token => token,
    };
    config.credentials = token
        .as_deref()
        .map(Credentials::bearer)
        .transpose()
        .map_err(|error| error.to_string())?;
    let own_files = match (file(&own.certificate_file), file(&own.key_file)) {
        (Some(certificate), Some(key)) => Some(KeyFiles { certificate, key }),
        (None, None) => None,
        _ => {
            return Err(
                "flotilla.certificate_file and flotilla.key_file must be set together".to_owned(),
            );
        }
    };
    let files = ClientTlsFiles {
        authorities: file(&own.ca_file),
        own: own_files,
    };
    if own
        .tls
        .unwrap_or_else(|| files != ClientTlsFiles::default())
    {
        config.tls = Some(ClientTls::load(&files).map_err(|error| ErrorChain(&error).to_string())?);
    }
    Ok(Some(config))
}

fn port(key: &str, written: Option<String>) -> Result<Option<u16>, String> {
    // Go programs often have the colon of an address.
    let parse = |text: String| {
        text.trim()
            .trim_start_matches(':')
            .parse()
            .map_err(|_| format!("{key} is {text:?}, but must be a number up to 65535"))
    };
    written.map(parse).transpose()
}

fn within(
    key: &str,
    written: Option<u32>,
    range: RangeInclusive<u32>,
) -> Result<Option<u32>, String> {
    match written {
        Some(value) if !range.contains(&value) => Err(format!(
            "flotilla.{key} is {value}, but must be {} to {}",
            range.start(),
            range.end()
        )),
        _ => Ok(written),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "# config.yaml\nserver:\n  grpc_port: \"9000\"\n  http_port: 8080\n\nrepositories:\n  postgres:\n    host: \"localhost\"\n    \
                        port: \"5432\"\n    username: app\n    password: 0071\n    db: it's\n    # ...\nmail:\n  retries: 3\n";

    fn loaded(bytes: &[u8], variables: Variables<'_>) -> Result<Config, String> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config.yaml");
        std::fs::write(&path, bytes).unwrap();
        load(&path, variables).map_err(|error| error.to_string())
    }

    #[test]
    fn file_is_parsed_the_same_in_any_encoding() {
        let windows = format!("\u{feff}{}", FILE.replace('\n', "\r\n"));
        let utf_16: Vec<_> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [FILE.as_bytes(), windows.as_bytes(), &utf_16] {
            let config = loaded(bytes, &|_| None).unwrap();
            assert_eq!(
                (config.server.grpc_port, config.server.http_port),
                (Some(9000), Some(8080))
            );
            assert_eq!(
                config.postgres.as_ref().unwrap().connection_string(),
                r"host='localhost' port='5432' user='app' password='0071' dbname='it\'s'"
            );
            assert_eq!(
                config.parse::<serde_json::Value>().unwrap()["mail"]["retries"],
                3
            );
            assert!(config.cluster.is_none() && !format!("{config:?}").contains("0071"));
        }
        assert!(loaded(b"", &|_| None).unwrap().server.grpc_port.is_none());
    }

    #[test]
    fn the_environment_takes_precedence() {
        let file = b"flotilla:\n  bootstrap: [a:7400, b:7400]\n  instance_id: one\n";
        assert_eq!(
            loaded(file, &|_| None).unwrap().cluster.unwrap().bootstrap,
            ["a:7400", "b:7400"]
        );
        let config = loaded(file, &|name| {
            (name == "FLOTILLA_BOOTSTRAP").then(|| "c:1, d:2".to_owned())
        })
        .unwrap();
        assert_eq!(config.cluster.unwrap().bootstrap, ["c:1", "d:2"]);
    }

    #[test]
    fn an_error_names_its_key_or_line() {
        for (text, expected) in [
            ("server:\n  grpc_port: grpc", "server.grpc_port is \"grpc\""),
            ("flotilla:\n  boostrap: a:1", "boostrap"),
            (
                "flotilla:\n  lease_ms: 10",
                "flotilla.lease_ms is 10, but must be 1000 to",
            ),
            (
                "flotilla:\n  bootstrap: a:1\n  token_file: absent",
                "absent",
            ),
            ("server:\n\tgrpc_port: 1", "line 2"),
        ] {
            let error = loaded(text.as_bytes(), &|_| None).unwrap_err();
            assert!(
                error.contains("config.yaml") && error.contains(expected),
                "{error}"
            );
        }
    }
}
