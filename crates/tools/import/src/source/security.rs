//! TLS and SASL, from the properties of a client of Kafka. The names of Java and of librdkafka are both accepted.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use flotilla_cdc_config::{Properties, SyntaxError, parse_properties};
use flotilla_net::{ClientIdentity, DatabaseTls, ServerCheck, TlsError};
use flotilla_types::ErrorChain;

use super::sasl::{Login, Mechanism};

const FILE_BYTES_MAX: u64 = 1 << 20;
const INLINE_PEM: [&str; 6] = [
    "ssl.truststore.certificates",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.ca.pem",
    "ssl.certificate.pem",
    "ssl.key.pem",
];
const TRUSTSTORE_ADVICE: &str = "write its certificates to a file with `keytool -list -rfc -keystore STORE > ca.pem`, name that \
     file here, and set ssl.truststore.type=PEM";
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
    #[error("{property} must be a file in PEM format: {advice}")]
    Store {
        property: &'static str,
        advice: &'static str,
    },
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
        let mut bytes = Vec::new();
        File::open(file)?
            .take(FILE_BYTES_MAX)
            .read_to_end(&mut bytes)?;
        let text = flotilla_encoding::read_text(&bytes);
        let text = text.map_err(|error| io::Error::other(error.to_string()))?;
        Self::parse(&text)
    }

    fn parse(text: &str) -> Result<Self, PropertiesError> {
        if !text.contains('=') {
            return Ok(Self::default());
        }
        let properties = parse_properties(text)?;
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
    let file = |name: &str| get(properties, &[name]).map(PathBuf::from);
    let store = |property: &'static str, advice| {
        let format = get(properties, &[&property.replace(".location", ".type")]);
        match file(property) {
            Some(_) if format != Some("PEM") => Err(PropertiesError::Store { property, advice }),
            file => Ok(file),
        }
    };
    let truststore = store("ssl.truststore.location", TRUSTSTORE_ADVICE)?;
    let authorities = truststore.or_else(|| file("ssl.ca.location"));
    let keystore = store("ssl.keystore.location", KEYSTORE_ADVICE)?;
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
    fn unsupported_properties_are_refused_with_advice() {
        assert!(refusal("security.protocol=SASL_PLAINTEXT").contains("GSSAPI is not supported"));
        assert!(
            refusal("security.protocol=SSL\nssl.truststore.location=a.jks").contains("keytool")
        );
        assert!(refusal("security.protocol=SSL\nssl.key.location=a.key").contains("together"));
        assert!(
            refusal("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN").contains("password")
        );
    }
}
