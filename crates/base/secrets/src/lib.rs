//! Secrets in the configuration of the cluster, such as the password of a database: either encrypted, or in files and
//! environment variables of the nodes.
//!
//! The keys are in a file that is the same on all nodes. The first key encrypts, and all of them decrypt, so a key can be
//! replaced while the nodes run: add the new one at the beginning, and remove the old one when nothing uses it any more.

mod name;
mod reference;
mod signing;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use data_encoding::HEXLOWER;
use flotilla_encoding::read_text;

pub use name::{file_secret_name, has_secret, variable_secret_name};
pub use reference::{find_secret_file, read_secret_file, read_secret_variable};
pub use signing::{check_signing_secret, signing_key};

/// What an encrypted secret begins with. The format is `sealed:1:KEY:NONCE_AND_TEXT`.
const MARK: &str = "sealed:1:";
/// Shorter keys could be guessed.
const KEY_CHARACTERS_MIN: usize = 32;

/// The keys of a cluster. Cheap to clone.
#[derive(Clone)]
pub struct SecretKeys(Arc<[Key]>);

struct Key {
    /// The beginning of the hash of the key.
    id: String,
    key: RandomizedNonceKey,
}

#[derive(Debug, thiserror::Error)]
pub enum SecretKeysError {
    #[error("cannot read {}", .file.display())]
    Read {
        file: PathBuf,
        source: std::io::Error,
    },
    #[error("{} is not text", .file.display())]
    Text { file: PathBuf },
    #[error(
        "{} contains no key: write one with `openssl rand -base64 32`, and use the same file on all nodes",
        .file.display()
    )]
    NoKey { file: PathBuf },
    #[error(
        "line {line} of {} is not a key: a key has at least {KEY_CHARACTERS_MIN} characters",
        .file.display()
    )]
    Short { file: PathBuf, line: usize },
}

/// Why a secret cannot be decrypted. The message never contains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnsealError {
    #[error("this node has no key for it: secrets.key_file must be the same on all nodes")]
    UnknownKey,
    #[error("it is damaged, or was encrypted for another place")]
    Damaged,
}

impl SecretKeys {
    /// Reads a file with one key per line. Empty lines and lines that begin with # are ignored.
    pub fn load(file: &Path) -> Result<Self, SecretKeysError> {
        let bytes = std::fs::read(file).map_err(|source| SecretKeysError::Read {
            file: file.to_owned(),
            source,
        })?;
        let text = read_text(&bytes).map_err(|_| SecretKeysError::Text {
            file: file.to_owned(),
        })?;
        let lines = text.lines().enumerate();
        let lines = lines.map(|(index, line)| (index + 1, line.trim()));
        let keys = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        let keys = keys.map(|(line, text)| {
            if text.len() < KEY_CHARACTERS_MIN {
                return Err(SecretKeysError::Short {
                    file: file.to_owned(),
                    line,
                });
            }
            Ok(Key::new(text))
        });
        let keys = keys.collect::<Result<Arc<[_]>, _>>()?;
        if keys.is_empty() {
            return Err(SecretKeysError::NoKey {
                file: file.to_owned(),
            });
        }
        Ok(Self(keys))
    }

    /// Encrypts a secret. It can be decrypted only for the same place, so it cannot be moved to another one.
    pub fn seal(&self, place: &str, secret: &str) -> String {
        let key = &self.0[0];
        let mut text = secret.as_bytes().to_vec();
        let nonce = key
            .key
            .seal_in_place_append_tag(Aad::from(place.as_bytes()), &mut text)
            .expect("invariant: a secret is shorter than what a key can encrypt");
        let sealed = [nonce.as_ref().as_slice(), &text].concat();
        format!("{MARK}{}:{}", key.id, STANDARD.encode(sealed))
    }

    /// Encrypts a secret that can be the same as before. Then `present` is returned, unless another key has encrypted it,
    /// so that an unchanged configuration stays the same.
    pub fn seal_again(&self, place: &str, secret: &str, present: Option<&str>) -> String {
        let mark = format!("{MARK}{}:", self.0[0].id);
        let is_same = |present: &&str| {
            present.starts_with(&mark)
                && self.open(place, present).is_ok_and(|known| known == secret)
        };
        match present.filter(is_same) {
            Some(present) => present.to_owned(),
            None => self.seal(place, secret),
        }
    }

    pub fn open(&self, place: &str, sealed: &str) -> Result<String, UnsealError> {
        let parts = sealed
            .strip_prefix(MARK)
            .and_then(|rest| rest.split_once(':'));
        let (id, text) = parts.ok_or(UnsealError::Damaged)?;
        let key = self.0.iter().find(|key| key.id == id);
        let key = key.ok_or(UnsealError::UnknownKey)?;
        let mut bytes = STANDARD.decode(text).map_err(|_| UnsealError::Damaged)?;
        if bytes.len() < NONCE_LEN {
            return Err(UnsealError::Damaged);
        }
        let mut text = bytes.split_off(NONCE_LEN);
        let nonce = Nonce::try_assume_unique_for_key(&bytes).map_err(|_| UnsealError::Damaged)?;
        let opened = key
            .key
            .open_in_place(nonce, Aad::from(place.as_bytes()), &mut text);
        let opened = opened.map_err(|_| UnsealError::Damaged)?;
        String::from_utf8(opened.to_vec()).map_err(|_| UnsealError::Damaged)
    }
}

/// Whether the text is an encrypted secret.
pub fn is_sealed(text: &str) -> bool {
    text.starts_with(MARK)
}

/// The place of a property of a connector.
pub fn connector_place(connector: &str, property: &str) -> String {
    format!("connector/{connector}/{property}")
}

/// The place of a configuration key of a subscription.
pub fn subscription_place(subscription: &str, key: &str) -> String {
    format!("subscription/{subscription}/{key}")
}

impl Key {
    fn new(text: &str) -> Self {
        let key = digest(&SHA256, text.as_bytes());
        let id = digest(&SHA256, key.as_ref());
        Self {
            id: HEXLOWER.encode(&id.as_ref()[..4]),
            key: RandomizedNonceKey::new(&AES_256_GCM, key.as_ref())
                .expect("invariant: a hash has the length of a key"),
        }
    }
}

impl fmt::Debug for SecretKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretKeys")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "abcdefghijklmnopqrstuvwxyz0123456789";
    const NEW: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";

    fn keys(texts: &[&str]) -> SecretKeys {
        SecretKeys(texts.iter().map(|text| Key::new(text)).collect())
    }

    #[test]
    fn a_secret_can_be_read_after_a_new_key_was_added() {
        let sealed = keys(&[OLD]).seal("here", "hunter2");
        assert!(is_sealed(&sealed) && !sealed.contains("hunter2"));
        let both = keys(&[NEW, OLD]);
        assert_eq!(both.open("here", &sealed).as_deref(), Ok("hunter2"));
        assert_eq!(
            keys(&[NEW]).open("here", &sealed),
            Err(UnsealError::UnknownKey)
        );
    }

    #[test]
    fn the_same_secret_stays_the_same_until_the_key_is_replaced() {
        let old = keys(&[OLD]);
        let sealed = old.seal_again("here", "hunter2", None);
        assert_eq!(old.seal_again("here", "hunter2", Some(&sealed)), sealed);
        for (keys, secret) in [(old, "hunter3"), (keys(&[NEW, OLD]), "hunter2")] {
            let changed = keys.seal_again("here", secret, Some(&sealed));
            assert_ne!(changed, sealed);
            assert_eq!(keys.open("here", &changed).as_deref(), Ok(secret));
        }
    }

    #[test]
    fn a_secret_cannot_be_moved_or_changed() {
        let keys = keys(&[OLD]);
        let sealed = keys.seal("here", "hunter2");
        assert_eq!(keys.open("there", &sealed), Err(UnsealError::Damaged));
        assert_eq!(
            keys.open("here", &sealed[..sealed.len() - 4]),
            Err(UnsealError::Damaged)
        );
        assert_eq!(keys.open("here", "sealed:1:"), Err(UnsealError::Damaged));
    }
}
