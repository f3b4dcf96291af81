//! The settings of `auth`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_broker::{ApiKey, AuthConfig, BootstrapKey, IssuerConfig, TokenAlgorithm};
use flotilla_encoding::{pem_certificates, read_text};
use flotilla_types::Principal;

use super::checked::Checked;
use super::error::ConfigError;
use super::kind::Kind;
use super::settings;
use super::tls::TlsConfig;
use super::to_toml::ToToml;
use super::written::Value;

/// The values of `auth.profile = "kbroker"`.
const KBROKER_AUDIENCE: &str = "kbroker-inbox";
const KBROKER_PUBLISH_SCOPE: &str = "kbroker-inbox.event-publish";
const OFF: &str = "off";

/// Issuers of tokens, or `"off"` for none.
pub(crate) struct Issuers;

/// One issuer as it is written in `auth.issuers`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct WrittenIssuer {
    issuer: String,
    audiences: Vec<String>,
    algorithms: Vec<TokenAlgorithm>,
    jwks_url: Option<String>,
    principal_claim: Option<String>,
    ca_file: Option<PathBuf>,
}

impl Kind for Issuers {
    type Value = Vec<WrittenIssuer>;

    fn read(&self, value: &Value) -> Option<Vec<WrittenIssuer>> {
        match value {
            Value::Tables(tables) => tables.iter().map(WrittenIssuer::from_table).collect(),
            Value::Text(text) if text.eq_ignore_ascii_case("off") => Some(Vec::new()),
            Value::Text(text) => Some(list(text).map(WrittenIssuer::named).collect()),
            Value::Integer(_) | Value::Other(_) => None,
        }
    }

    fn takes(&self) -> String {
        "a list of {issuer = \"https://..\", audiences = \"a,b\", algorithms = \"ES384,RS256\", \
         jwks_url = \"https://..\", principal_claim = \"client_id\", ca_file = \"path\"} where only \
         issuer is required; or issuer URLs separated by commas; or \"off\""
            .to_owned()
    }

    fn columns(&self) -> &'static [&'static str] {
        &[
            "issuer",
            "audiences",
            "algorithms",
            "jwks_url",
            "principal_claim",
            "ca_file",
        ]
    }
}

impl WrittenIssuer {
    fn named(issuer: String) -> Self {
        Self {
            issuer,
            ..Self::default()
        }
    }

    fn from_table(table: &BTreeMap<String, Value>) -> Option<Self> {
        let mut read = Self::default();
        for (name, value) in table {
            let Value::Text(text) = value else {
                return None;
            };
            match name.as_str() {
                "issuer" => read.issuer.clone_from(text),
                "audiences" => read.audiences = list(text).collect(),
                "algorithms" => {
                    let algorithms = list(text).map(|name| TokenAlgorithm::from_name(&name));
                    read.algorithms = algorithms.collect::<Option<_>>()?;
                }
                "jwks_url" => read.jwks_url = Some(text.clone()),
                "principal_claim" => read.principal_claim = Some(text.clone()),
                "ca_file" => read.ca_file = Some(PathBuf::from(text)),
                _ => return None,
            }
        }
        (!read.issuer.is_empty()).then_some(read)
    }

    fn to_table(&self) -> toml::Value {
        let mut table = toml::Table::new();
        let algorithms: Vec<_> = self.algorithms.iter().map(ToString::to_string).collect();
        let ca_file = self.ca_file.as_ref().map(|file| file.display().to_string());
        let columns = [
            ("issuer", Some(self.issuer.clone())),
            ("audiences", Some(self.audiences.join(","))),
            ("algorithms", Some(algorithms.join(","))),
            ("jwks_url", self.jwks_url.clone()),
            ("principal_claim", self.principal_claim.clone()),
            ("ca_file", ca_file),
        ];
        for (name, value) in columns {
            if let Some(value) = value.filter(|value| !value.is_empty()) {
                table.insert(name.to_owned(), value.into());
            }
        }
        toml::Value::Table(table)
    }

    fn resolve(self, audience: &str) -> Result<IssuerConfig, ConfigError> {
        let audiences: Vec<_> = if self.audiences.is_empty() {
            if audience == OFF {
                let detail = format!(
                    "has to be set, because auth.profile is none and the issuer {} has no audiences",
                    self.issuer
                );
                return Err(invalid(settings::AUTH_AUDIENCE.key, detail));
            }
            vec![audience]
        } else {
            self.audiences.iter().map(String::as_str).collect()
        };
        let mut config = IssuerConfig::new(&self.issuer, &audiences);
        if !self.algorithms.is_empty() {
            config.algorithms = self.algorithms;
        }
        config.jwks_url = self.jwks_url;
        config.principal_claim = self.principal_claim;
        if let Some(file) = &self.ca_file {
            let key = settings::AUTH_ISSUERS.key;
            config.extra_roots_pem = read_file(key, file)?;
            let certificates = pem_certificates(&config.extra_roots_pem);
            certificates.map_err(|error| invalid(key, format!("{}: {error}", file.display())))?;
        }
        match config.validate() {
            Ok(()) => Ok(config),
            Err(errors) => {
                let errors: Vec<_> = errors.iter().map(ToString::to_string).collect();
                let detail = format!("{}: {}", self.issuer, errors.join("; "));
                Err(invalid(settings::AUTH_ISSUERS.key, detail))
            }
        }
    }
}

impl ToToml for Vec<WrittenIssuer> {
    fn to_toml(&self) -> toml::Value {
        if self.is_empty() {
            return OFF.into();
        }
        toml::Value::Array(self.iter().map(WrittenIssuer::to_table).collect())
    }
}

/// The settings of `auth` as they are written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WrittenAuth {
    enabled: bool,
    issuers: Vec<WrittenIssuer>,
    pub(super) audience: String,
    pub(super) publish_scope: String,
    anonymous: bool,
    kafka_acls: bool,
    administrators: String,
    bootstrap_key_file: Option<PathBuf>,
}

impl WrittenAuth {
    pub(crate) fn read(checked: &Checked) -> Self {
        let profile = checked.get(&settings::AUTH_PROFILE);
        let (audience, publish_scope) = match profile {
            "kbroker" => (KBROKER_AUDIENCE, KBROKER_PUBLISH_SCOPE),
            _ => (OFF, OFF),
        };
        let or =
            |written: Option<String>, default: &str| written.unwrap_or_else(|| default.to_owned());
        Self {
            enabled: checked.get(&settings::AUTH_ENABLED),
            issuers: checked.get(&settings::AUTH_ISSUERS),
            audience: or(checked.optional(&settings::AUTH_AUDIENCE), audience),
            publish_scope: or(
                checked.optional(&settings::AUTH_PUBLISH_SCOPE),
                publish_scope,
            ),
            anonymous: checked.get(&settings::AUTH_ANONYMOUS),
            kafka_acls: checked.get(&settings::AUTH_KAFKA_ACLS),
            administrators: checked.get(&settings::AUTH_ADMINISTRATORS),
            bootstrap_key_file: checked.get(&settings::AUTH_BOOTSTRAP_KEY_FILE),
        }
    }

    /// The configuration of authentication; `None` if it is disabled.
    pub(crate) fn resolve(&self, tls: &TlsConfig) -> Result<Option<AuthConfig>, ConfigError> {
        if !self.enabled {
            return Ok(None);
        }
        let issuers = self
            .issuers
            .iter()
            .cloned()
            .map(|issuer| issuer.resolve(&self.audience));
        let issuers: Vec<_> = issuers.collect::<Result<_, _>>()?;
        let file = self.bootstrap_key_file.as_deref();
        let bootstrap_key = file.map(|file| read_key(settings::AUTH_BOOTSTRAP_KEY_FILE.key, file));
        let bootstrap_key = bootstrap_key.transpose()?.as_ref().map(BootstrapKey::of);
        if issuers.is_empty() && bootstrap_key.is_none() && !tls.asks_clients() {
            let detail = "is on, but no credentials are configured: set auth.issuers, \
                          auth.bootstrap_key_file (`flotilla key generate` creates a key), or \
                          tls.certificate_file";
            return Err(invalid(settings::AUTH_ENABLED.key, detail.to_owned()));
        }
        let mut administrators = administrators(&self.administrators)?;
        if bootstrap_key.is_some() {
            let bootstrap = Principal::parse("key:bootstrap");
            administrators.push(bootstrap.expect("invariant: this is a principal"));
        }
        let scope = self.publish_scope.clone();
        Ok(Some(AuthConfig {
            issuers,
            publish_scope: (scope != OFF).then_some(scope),
            anonymous: self.anonymous,
            kafka_acls: self.kafka_acls,
            administrators,
            bootstrap_key,
        }))
    }
}

/// Reads the API key in the file that the setting `key` names.
pub(super) fn read_key(key: &'static str, file: &Path) -> Result<ApiKey, ConfigError> {
    if ApiKey::parse(&file.to_string_lossy()).is_ok() {
        let detail =
            "contains the key itself: write the key to a file and set the path of this file";
        return Err(invalid(key, detail.to_owned()));
    }
    let bytes = read_file(key, file)?;
    let text = read_text(&bytes).unwrap_or_default();
    if bytes.is_empty() {
        return Err(invalid(
            key,
            format!("names an empty file: {}", file.display()),
        ));
    }
    ApiKey::parse(text.trim()).map_err(|_| {
        let detail = format!(
            "names a file without a valid key: {}; `flotilla key generate` creates a key",
            file.display()
        );
        invalid(key, detail)
    })
}

fn administrators(text: &str) -> Result<Vec<Principal>, ConfigError> {
    if text == OFF {
        return Ok(Vec::new());
    }
    let read = |text: String| {
        Principal::parse(&text).map_err(|error| {
            let detail = format!("{text:?}: {error}");
            invalid(settings::AUTH_ADMINISTRATORS.key, detail)
        })
    };
    list(text).map(read).collect()
}

fn read_file(key: &'static str, file: &Path) -> Result<Vec<u8>, ConfigError> {
    std::fs::read(file)
        .map_err(|error| invalid(key, format!("cannot read {}: {error}", file.display())))
}

fn list(text: &str) -> impl Iterator<Item = String> + '_ {
    let parts = text.split(',').map(str::trim);
    parts.filter(|part| !part.is_empty()).map(str::to_owned)
}

fn invalid(key: &'static str, detail: String) -> ConfigError {
    ConfigError::Unfit { key, detail }
}
