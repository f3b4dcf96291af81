//! The encoding of access rules and API keys in images and commands. A rule is stored as text.

use std::sync::Arc;

use flotilla_types::{KeyName, Timestamp};
use minicbor::bytes::{ByteArray, ByteVec};
use minicbor::{Decode, Encode};

use super::MetadataState;
use super::image::{self, ensure};
use crate::DecodeError;
use crate::access::{
    AccessKey, AccessKeys, AccessRule, AccessRules, KeyHash, KeyId, OldSecret, ScramDigests,
};
use crate::limits::{ACCESS_RULES_MAX, KEYS_MAX};

#[derive(Encode, Decode)]
pub(super) struct AccessImage {
    #[n(0)]
    version: u64,
    #[n(1)]
    rules: Vec<String>,
    #[n(2)]
    keys: Vec<KeyImage>,
}

#[derive(Encode, Decode)]
pub(super) struct KeyImage {
    #[n(0)]
    name: String,
    #[n(1)]
    id: String,
    #[n(2)]
    hash: ByteArray<32>,
    #[n(3)]
    created_at_ms: i64,
    #[n(4)]
    scram: Option<ByteVec>,
    /// `None` if there are none.
    #[n(5)]
    passwords: Option<Vec<(u8, ByteVec)>>,
    #[n(6)]
    old_secret: Option<OldSecretImage>,
}

#[derive(Encode, Decode)]
struct OldSecretImage {
    #[n(0)]
    hash: ByteArray<32>,
    #[n(1)]
    expires_at_ms: i64,
    #[n(2)]
    scram: Option<ByteVec>,
}

impl AccessImage {
    pub(super) fn unless_untouched(state: &MetadataState) -> Option<Self> {
        let image = Self {
            version: state.access_version,
            rules: rule_texts(state.access_rules.iter()),
            keys: state.access_keys.iter().map(KeyImage::of).collect(),
        };
        (state.access_version > 0).then_some(image)
    }

    pub(super) fn restore(self, state: &mut MetadataState) -> Result<(), DecodeError> {
        ensure(self.version > 0, "the version of the access rules is 0")?;
        ensure(
            self.rules.len() <= ACCESS_RULES_MAX,
            "there are too many access rules",
        )?;
        ensure(self.keys.len() <= KEYS_MAX, "there are too many keys")?;
        let mut rules = AccessRules::default();
        for rule in read_rules(image::WHAT, &self.rules)? {
            ensure(rules.grant(rule), "an access rule occurs twice")?;
        }
        let mut keys = AccessKeys::default();
        for key in self.keys {
            ensure(
                keys.add(key.read(image::WHAT)?),
                "a key or its id occurs twice",
            )?;
        }
        state.access_version = self.version;
        state.access_rules = Arc::new(rules);
        state.access_keys = Arc::new(keys);
        Ok(())
    }
}

impl KeyImage {
    pub(super) fn of(key: &AccessKey) -> Self {
        let passwords = key
            .passwords
            .iter()
            .map(|(mechanism, digests)| (*mechanism, ByteVec::from(digests.as_bytes().to_vec())));
        Self {
            passwords: (!key.passwords.is_empty()).then(|| passwords.collect()),
            name: key.name.as_str().to_owned(),
            id: key.id.as_str().to_owned(),
            hash: ByteArray::from(*key.hash.as_bytes()),
            created_at_ms: key.created_at.as_millis(),
            old_secret: key.old_secret.as_ref().map(|old| OldSecretImage {
                hash: ByteArray::from(*old.hash.as_bytes()),
                expires_at_ms: old.expires_at.as_millis(),
                scram: old
                    .scram
                    .as_ref()
                    .map(|digests| digests.as_bytes().to_vec().into()),
            }),
            scram: (key.scram.as_ref()).map(|digests| digests.as_bytes().to_vec().into()),
        }
    }

    pub(super) fn read(self, what: &'static str) -> Result<AccessKey, DecodeError> {
        let id = KeyId::parse(&self.id);
        let passwords = self.passwords.into_iter().flatten();
        let passwords = passwords.map(|(mechanism, bytes)| (mechanism, ScramDigests::new(&bytes)));
        Ok(AccessKey {
            passwords: passwords.collect(),
            name: read_key_name(what, &self.name)?,
            id: id.map_err(|_| contradiction(what, "invalid key ID"))?,
            hash: KeyHash::new(self.hash.into()),
            scram: self.scram.map(|bytes| ScramDigests::new(&bytes)),
            created_at: Timestamp::from_millis(self.created_at_ms),
            old_secret: self.old_secret.map(|old| {
                Box::new(OldSecret {
                    hash: KeyHash::new(old.hash.into()),
                    scram: old.scram.map(|bytes| ScramDigests::new(&bytes)),
                    expires_at: Timestamp::from_millis(old.expires_at_ms),
                })
            }),
        })
    }
}

pub(super) fn rule_texts<'a>(rules: impl IntoIterator<Item = &'a AccessRule>) -> Vec<String> {
    rules.into_iter().map(AccessRule::to_string).collect()
}

/// Rules were parsed before they were proposed, so an invalid rule means damage.
pub(super) fn read_rules(
    what: &'static str,
    texts: &[String],
) -> Result<Vec<AccessRule>, DecodeError> {
    let read = |text: &String| {
        AccessRule::parse(text).map_err(|_| contradiction(what, "invalid access rule"))
    };
    texts.iter().map(read).collect()
}

pub(super) fn read_key_name(what: &'static str, text: &str) -> Result<KeyName, DecodeError> {
    KeyName::parse_user(text).map_err(|_| contradiction(what, "invalid key name"))
}

pub(super) fn contradiction(what: &'static str, contradiction: &'static str) -> DecodeError {
    DecodeError::Contradiction {
        what,
        contradiction,
    }
}
