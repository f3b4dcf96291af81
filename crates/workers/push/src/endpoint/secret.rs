//! Reads the secrets of a subscription.

use std::cmp::Reverse;
use std::fmt;
use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_client::SubscriptionSecret;
use flotilla_secrets::{SecretKeys, read_secret_file, read_secret_variable, subscription_place};
use flotilla_types::WorkName;

/// Stands for a secret in a text.
const MASK: &str = "********";
/// A shorter value would match by chance, and make the text unreadable.
const MASKED_BYTES_MIN: usize = 4;

/// A secret that is protected from accidental logging.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Secret(String);

/// Where this node finds the secrets of a subscription.
#[derive(Clone, Debug)]
pub(crate) struct Secrets {
    pub(crate) subscription: WorkName,
    pub(crate) directory: PathBuf,
    pub(crate) keys: Option<SecretKeys>,
}

/// Why a secret cannot be used. The message never contains the secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SecretError {
    #[error("cannot read the secret {reference}: {reason}")]
    Reference { reference: String, reason: String },
    #[error("cannot decrypt {key}: {reason}")]
    Sealed { key: &'static str, reason: String },
}

impl Secrets {
    /// Reads the value of a configuration key.
    pub(crate) fn read(
        &self,
        key: &'static str,
        secret: &SubscriptionSecret,
    ) -> Result<Secret, SecretError> {
        let read = match secret {
            SubscriptionSecret::Variable(name) => read_secret_variable(name),
            SubscriptionSecret::File(name) => read_secret_file(name, &self.directory),
            SubscriptionSecret::Sealed(text) => {
                let opened = self.open(key, text);
                return opened
                    .map(Secret)
                    .map_err(|reason| SecretError::Sealed { key, reason });
            }
            SubscriptionSecret::Plain(_) | SubscriptionSecret::Hidden => {
                Err("this node did not get it in encrypted form".to_owned())
            }
        };
        read.map(Secret).map_err(|reason| SecretError::Reference {
            reference: format!("{secret:?}"),
            reason,
        })
    }

    fn open(&self, key: &str, text: &str) -> Result<String, String> {
        let keys = self.keys.as_ref();
        let keys = keys.ok_or("this node has no secrets.key_file")?;
        let place = subscription_place(self.subscription.as_str(), key);
        keys.open(&place, text).map_err(|error| error.to_string())
    }
}

impl Secret {
    pub(crate) fn new(text: String) -> Self {
        Self(text)
    }

    /// The value of `Authorization` for Basic authentication (RFC 7617).
    pub(crate) fn basic(user: &str, password: &str) -> Self {
        Self(format!(
            "Basic {}",
            STANDARD.encode(format!("{user}:{password}"))
        ))
    }

    pub(crate) fn reveal(&self) -> &str {
        &self.0
    }

    /// The value of a header without its scheme, and the password of a Basic login.
    fn revealing_parts(&self) -> Vec<String> {
        let (scheme, rest) = self.0.split_once(' ').unwrap_or_default();
        let is_scheme = |name: &&str| scheme.eq_ignore_ascii_case(name);
        let has_scheme = ["basic", "bearer", "token"].iter().any(is_scheme);
        let mut parts = vec![if has_scheme { rest } else { self.reveal() }.to_owned()];
        if is_scheme(&"basic")
            && let Ok(login) = STANDARD.decode(rest)
            && let Some((_, password)) = String::from_utf8_lossy(&login).split_once(':')
        {
            parts.push(password.to_owned());
        }
        parts.retain(|part| part.len() >= MASKED_BYTES_MIN);
        parts
    }
}

/// Replaces the values of headers in a response, which may repeat them, even without a scheme or with escapes.
pub(super) fn mask<'a>(text: &str, sent: impl IntoIterator<Item = &'a Secret>) -> String {
    let mut forms = Vec::new();
    for value in sent.into_iter().flat_map(Secret::revealing_parts) {
        let json = serde_json::Value::from(value.as_str()).to_string();
        let json = &json[1..json.len() - 1];
        let encoded: String = form_urlencoded::byte_serialize(value.as_bytes()).collect();
        forms.extend([json.replace('/', "\\/"), json.to_owned(), encoded, value]);
    }
    // A secret can be a part of a longer one.
    forms.sort_by_key(|form| Reverse(form.len()));
    forms.dedup();
    let forms = forms.iter();
    forms.fold(text.to_owned(), |text, form| text.replace(form, MASK))
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

#[cfg(test)]
impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn repeated_credentials_are_masked() {
        let sent = [
            Secret::from("Bearer a/b+c="),
            Secret::basic("shop", "open sesame"),
            Secret::from("key-1"),
            Secret::from("key-1-long"),
            Secret::from("1"),
        ];
        for text in [
            "a/b+c=",
            r"a\/b+c=",
            "a%2Fb%2Bc%3D",
            "c2hvcDpvcGVuIHNlc2FtZQ==",
            "open sesame",
            "key-1-long",
        ] {
            let masked = mask(&format!("401: {text} is wrong"), &sent);
            assert_eq!(masked, "401: ******** is wrong");
        }
    }

    #[test]
    fn only_files_in_the_directory_are_read() {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("secrets");
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("hook"), "whsec_c2VjcmV0\r\n").unwrap();
        fs::write(parent.path().join("other"), "private").unwrap();
        let secrets = Secrets {
            subscription: WorkName::parse("billing").unwrap(),
            directory: directory.clone(),
            keys: None,
        };
        let read = |path: &str| {
            let reference = SubscriptionSecret::File(path.to_owned());
            let read = secrets.read("bearer_token", &reference);
            read.map_err(|error| error.to_string())
        };
        assert_eq!(read("hook").unwrap().reveal(), "whsec_c2VjcmV0");
        let absolute = directory.join("hook").display().to_string();
        assert!(read(&absolute).is_ok());
        let outside = parent.path().join("other").display().to_string();
        for path in ["../other", &outside] {
            let error = read(path).unwrap_err();
            assert!(
                error.contains("secrets.directory") && !error.contains("private"),
                "{error}"
            );
        }
    }
}
