//! TLS and SASL, from the properties of a client of Kafka. The names of Java and of librdkafka are both accepted.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_cdc_config::{Properties, SyntaxError, parse_properties};
use flotilla_net::{ClientIdentity, DatabaseTls, ServerCheck, TlsError};
use flotilla_types::ErrorChain;
use tempfile::NamedTempFile;

use super::sasl::{Login, Mechanism};
use super::truststore::{self, TruststoreError};

const FILE_BYTES_MAX: u64 = 1 << 20;
const INLINE_PEM: [&str; 4] = [
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.certificate.pem",
    "ssl.key.pem",
];
const KEYSTORE_ADVICE: &str = "convert it with `openssl pkcs12 -nodes -in STORE -out client.pem` (for JKS, after `keytool \
     -importkeystore -deststoretype PKCS12`), name that file here, and set ssl.keystore.type=PEM";

/// Why the properties cannot be used. The message contains no password.
#[derive(Debug, thiserror::Error)]
pub enum PropertiesError {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error(transparent)]
    Syntax(#[from] SyntaxError),
    #[error("{property}={value} is not supported: use {expected}")]
    Value {
        property: &'static str,
        value: String,
        expected: &'static str,
    },
    #[error(
        "SASL needs a user and a password: set sasl.jaas.config, or sasl.username and sasl.password"
    )]
    NoLogin,
    #[error("it has no properties: write each one as NAME=VALUE")]
    NoProperties,
    #[error(
        "{property} has no effect without security.protocol: set that to SSL, SASL_SSL, SASL_PLAINTEXT or PLAINTEXT"
    )]
    NoProtocol { property: String },
    #[error("ssl.keystore.location must be a file in PEM format: {KEYSTORE_ADVICE}")]
    Keystore,
    #[error("cannot read the truststore {}", .file.display())]
    ReadTruststore { file: PathBuf, source: io::Error },
    #[error("cannot use the truststore {}", .file.display())]
    Truststore {
        file: PathBuf,
        source: TruststoreError,
    },
    #[error("cannot write the trusted certificates to a temporary file: set TMPDIR")]
    TemporaryFile(#[source] io::Error),
    #[error(
        "{property} is not supported: save its value in a file, and name that in the property that ends with .location"
    )]
    Inline { property: &'static str },
    #[error("ssl.certificate.location and ssl.key.location must be set together")]
    IncompleteIdentity,
    #[error("{reason}")]
    Tls { reason: String },
}

/// How to connect to the brokers.
#[derive(Default)]
pub(crate) struct Security {
    pub(super) tls: Option<DatabaseTls>,
    pub(super) login: Option<Login>,
}

impl Security {
    pub(crate) fn read(file: &Path) -> Result<Self, PropertiesError> {
        let bytes = read_file(file)?;
        let text = flotilla_encoding::read_text(&bytes);
        let text = text.map_err(|error| io::Error::other(error.to_string()))?;
        Self::parse(&text)
    }

    fn parse(text: &str) -> Result<Self, PropertiesError> {
        // Java also ends a line at a single carriage return. As a part of a value, the next lines would appear in errors.
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let mut lines = text.lines().map(str::trim);
        if lines.all(|line| line.is_empty() || line.starts_with(['#', '!'])) {
            return Ok(Self::default());
        }
        let properties = match parse_properties(&text) {
            Err(SyntaxError::Yaml) => return Err(PropertiesError::NoProperties),
            parsed => parsed?,
        };
        let needs_protocol = |name: &&String| name.starts_with("sasl.") || name.starts_with("ssl.");
        if !properties.contains_key("security.protocol")
            && let Some(property) = properties.keys().find(needs_protocol)
        {
            return Err(PropertiesError::NoProtocol {
                property: property.clone(),
            });
        }
        let protocol = get(&properties, &["security.protocol"]).unwrap_or("PLAINTEXT");
        let (has_tls, has_sasl) = match protocol.to_ascii_uppercase().as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => {
                return Err(PropertiesError::Value {
                    property: "security.protocol",
                    value: protocol.to_owned(),
                    expected: "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL",
                });
            }
        };
        Ok(Self {
            tls: has_tls.then(|| tls(&properties)).transpose()?,
            login: has_sasl.then(|| login(&properties)).transpose()?,
        })
    }
}

/// The advice in errors of [`DatabaseTls`] names the properties of a connector.
pub(super) fn with_kafka_names(message: &str) -> String {
    message
        .replace(
            "database.sslrootcert",
            "ssl.truststore.location or ssl.ca.location",
        )
        .replace("database.sslpassword", "ssl.key.password")
        .replace("ssl_max_protocol_version", "ssl.enabled.protocols")
}

fn read_file(file: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(file)?
        .take(FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    Ok(bytes)
}

/// Templates leave the properties empty that they do not use.
fn get_path(properties: &Properties, name: &str) -> Option<PathBuf> {
    get(properties, &[name])
        .filter(|path| !path.is_empty())
        .map(PathBuf::from)
}

fn get<'a>(properties: &'a Properties, names: &[&str]) -> Option<&'a str> {
    let value = names.iter().find_map(|name| properties.get(*name));
    value.map(|value| value.trim())
}

fn login(properties: &Properties) -> Result<Login, PropertiesError> {
    let name = get(properties, &["sasl.mechanism", "sasl.mechanisms"]).unwrap_or("GSSAPI");
    let mechanism = Mechanism::named(name).ok_or_else(|| PropertiesError::Value {
        property: "sasl.mechanism",
        value: name.to_owned(),
        expected: "PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512",
    })?;
    let credential = |option: &str| match properties.get("sasl.jaas.config") {
        Some(config) => jaas_option(config, option),
        None => properties.get(&format!("sasl.{option}")).cloned(),
    };
    Ok(Login {
        mechanism,
        user: credential("username").ok_or(PropertiesError::NoLogin)?,
        password: credential("password").ok_or(PropertiesError::NoLogin)?,
    })
}

/// An option of `MODULE required NAME="VALUE" ...;`.
fn jaas_option(config: &str, wanted: &str) -> Option<String> {
    let mut rest = config;
    loop {
        let (before, after) = rest.split_once('=')?;
        let (value, after) = jaas_value(after.trim_start())?;
        if before.split_whitespace().next_back() == Some(wanted) {
            return Some(value);
        }
        rest = after;
    }
}

/// The value at the start of the text, and the text after it.
fn jaas_value(text: &str) -> Option<(String, &str)> {
    let Some(quote) = text
        .chars()
        .next()
        .filter(|first| matches!(first, '"' | '\''))
    else {
        let (value, rest) = text.split_at(text.find([' ', '\t', ';']).unwrap_or(text.len()));
        return Some((value.to_owned(), rest));
    };
    let mut value = String::new();
    let mut characters = text[1..].chars();
    loop {
        match characters.next()? {
            '\\' => value.push(characters.next()?),
            character if character == quote => return Some((value, characters.as_str())),
            character => value.push(character),
        }
    }
}

fn tls(properties: &Properties) -> Result<DatabaseTls, PropertiesError> {
    if let Some(property) = INLINE_PEM
        .into_iter()
        .find(|name| properties.contains_key(*name))
    {
        return Err(PropertiesError::Inline { property });
    }
    let file = |name| get_path(properties, name);
    let converted = converted_authorities(properties)?;
    let authorities = match &converted {
        Some(converted) => Some(converted.path().to_owned()),
        None => file("ssl.truststore.location").or_else(|| file("ssl.ca.location")),
    };
    let keystore = file("ssl.keystore.location");
    let keystore_format = get(properties, &["ssl.keystore.type"]).unwrap_or("JKS");
    if keystore.is_some() && !keystore_format.eq_ignore_ascii_case("PEM") {
        return Err(PropertiesError::Keystore);
    }
    let own = match (
        keystore,
        file("ssl.certificate.location"),
        file("ssl.key.location"),
    ) {
        (Some(both), _, _) => Some((both.clone(), both)),
        (None, Some(certificate), Some(key)) => Some((certificate, key)),
        (None, None, None) => None,
        (None, _, _) => return Err(PropertiesError::IncompleteIdentity),
    };
    let identity = own.map(|(certificate, key)| ClientIdentity {
        certificate,
        key,
        password: properties.get("ssl.key.password").cloned(),
    });
    let check = match get(properties, &["ssl.endpoint.identification.algorithm"]) {
        Some("" | "none") => ServerCheck::Authority,
        _ => ServerCheck::AuthorityAndName,
    };
    let loaded = DatabaseTls::load(check, authorities.as_deref(), identity.as_ref());
    loaded.map_err(|error: TlsError| PropertiesError::Tls {
        reason: with_kafka_names(&ErrorChain(&error).to_string()),
    })
}

/// A PEM file with the trusted certificates, if the properties have them in another form. [`DatabaseTls`] reads only files.
fn converted_authorities(
    properties: &Properties,
) -> Result<Option<NamedTempFile>, PropertiesError> {
    let inline = get(properties, &["ssl.truststore.certificates", "ssl.ca.pem"]);
    let pem = match (inline, get_path(properties, "ssl.truststore.location")) {
        // A value that is continued over several lines has lost its line ends.
        (Some(pem), _) if !pem.is_empty() => pem
            .replace("CERTIFICATE-----", "CERTIFICATE-----\n")
            .replace("-----END", "\n-----END"),
        (_, None) => return Ok(None),
        (_, Some(file)) => {
            let store = match read_file(&file) {
                Ok(store) => store,
                Err(source) => return Err(PropertiesError::ReadTruststore { file, source }),
            };
            if flotilla_encoding::read_text(&store).is_ok_and(|text| text.contains("-----BEGIN")) {
                return Ok(None);
            }
            let password = get(properties, &["ssl.truststore.password"]).unwrap_or_default();
            let certificates = truststore::certificates(&store, password)
                .map_err(|source| PropertiesError::Truststore { file, source })?;
            to_pem(&certificates)
        }
    };
    let mut file =
        NamedTempFile::with_prefix("truststore-").map_err(PropertiesError::TemporaryFile)?;
    file.write_all(pem.as_bytes())
        .map_err(PropertiesError::TemporaryFile)?;
    Ok(Some(file))
}

fn to_pem(certificates: &[Vec<u8>]) -> String {
    let mut pem = String::new();
    for certificate in certificates {
        pem.push_str("-----BEGIN CERTIFICATE-----\n");
        STANDARD.encode_string(certificate, &mut pem);
        pem.push_str("\n-----END CERTIFICATE-----\n");
    }
    pem
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(text: &str) -> String {
        Security::parse(text).err().unwrap().to_string()
    }

    #[test]
    fn login_is_read_in_the_notations_of_java_and_librdkafka() {
        let java = "sasl.jaas.config=ScramLoginModule required \\\n  password=\"a username=\\\\\"b;\" username = ann;";
        let librdkafka = "sasl.username=ann\nsasl.password=a username=\"b;";
        for notation in [java, librdkafka] {
            let text = format!(
                "security.protocol=sasl_plaintext\nsasl.mechanism=SCRAM-SHA-512\n{notation}"
            );
            let login = Security::parse(&text).unwrap().login.unwrap();
            assert_eq!(login.mechanism, Mechanism::ScramSha512);
            assert_eq!((&*login.user, &*login.password), ("ann", "a username=\"b;"));
        }
    }

    #[test]
    fn carriage_return_ends_a_line() {
        assert!(!refusal("security.protocol=TLS\rsasl.password=secret").contains("secret"));
    }

    #[test]
    fn mistakes_do_not_turn_tls_off() {
        assert!(refusal("security.protocol: SSL").contains("NAME=VALUE"));
        assert!(refusal("security_protocol=SSL\nssl.ca.location=a").contains("security.protocol"));
        assert!(Security::parse("# security.protocol=SSL\n").is_ok());
    }

    #[test]
    fn unsupported_properties_are_refused_with_advice() {
        assert!(refusal("security.protocol=SASL_PLAINTEXT").contains("GSSAPI is not supported"));
        assert!(refusal("security.protocol=SSL\nssl.keystore.location=a.jks").contains("keytool"));
        assert!(refusal("security.protocol=SSL\nssl.key.location=a.key").contains("together"));
        assert!(
            refusal("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN").contains("password")
        );
    }
}
