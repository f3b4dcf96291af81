//! The API keys of the cluster. A caller with a valid key is the principal with the name of the key.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use flotilla_types::{KeyName, Principal, PrincipalKind, Timestamp};

use crate::limits::KEY_ID_BYTES_MAX;

/// The public part of a key. The key is looked up by it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(Arc<str>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid key ID: use 1 to {KEY_ID_BYTES_MAX} of A-Z, a-z, 0-9, '_' and '-'")]
pub struct KeyIdError;

/// The stored hash of the secret of a key. It is never shown to users.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct KeyHash([u8; 32]);

/// What SCRAM needs to check the secret of a key. It is never shown to users.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramDigests(Box<[u8]>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessKey {
    pub name: KeyName,
    pub id: KeyId,
    pub hash: KeyHash,
    /// `None` if the key was created while the cluster had a node without SCRAM.
    pub scram: Option<ScramDigests>,
    /// The passwords of a user of Kafka's clients, by the number of their SCRAM mechanism. A user has at least one, and
    /// no secret matches its hash. An API key has none. From format level 2 on.
    pub passwords: BTreeMap<u8, ScramDigests>,
    pub created_at: Timestamp,
    /// It stays here after it has expired: see [`Self::overlap`]. From format level 4 on.
    pub old_secret: Option<Box<OldSecret>>,
}

/// The secret that a key had before its last rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldSecret {
    pub hash: KeyHash,
    pub scram: Option<ScramDigests>,
    pub expires_at: Timestamp,
}

/// All keys of a cluster. Names and IDs are unique.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct AccessKeys {
    by_name: BTreeMap<KeyName, Arc<AccessKey>>,
    /// Derived from `by_name`.
    by_id: BTreeMap<KeyId, Arc<AccessKey>>,
}

impl KeyId {
    pub fn parse(text: &str) -> Result<Self, KeyIdError> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
        let has_length = (1..=KEY_ID_BYTES_MAX).contains(&text.len());
        if !has_length || !text.chars().all(is_allowed) {
            return Err(KeyIdError);
        }
        Ok(Self(Arc::from(text)))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl KeyHash {
    pub const fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// For storing the hash.
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Compares the hash with that of a presented secret, in constant time.
    pub fn matches(&self, shown: &[u8; 32]) -> bool {
        let pairs = self.0.iter().zip(shown);
        pairs.fold(0, |differences, (a, b)| differences | (a ^ b)) == 0
    }
}

impl ScramDigests {
    pub fn new(bytes: &[u8]) -> Self {
        Self(bytes.into())
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl AccessKey {
    /// The old secret, while it is accepted.
    pub fn overlap(&self, now: Timestamp) -> Option<&OldSecret> {
        self.old_secret
            .as_deref()
            .filter(|old| now < old.expires_at)
    }

    /// Whether the secret with this hash is accepted.
    pub fn accepts(&self, shown: &KeyHash, now: Timestamp) -> bool {
        self.hash.matches(shown.as_bytes())
            || self
                .overlap(now)
                .is_some_and(|old| old.hash.matches(shown.as_bytes()))
    }

    /// Whether both are one key, apart from rotations.
    pub fn is_same_key(&self, other: &Self) -> bool {
        self.id == other.id && self.passwords == other.passwords
    }

    /// The principal of a caller with this key.
    pub fn principal(&self) -> Principal {
        Principal::named(PrincipalKind::Key, self.name.as_str())
            .expect("invariant: the name of a key is the name of a principal")
    }
}

impl AccessKeys {
    /// By name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &AccessKey> {
        self.by_name.values().map(|key| &**key)
    }

    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub fn named(&self, name: &KeyName) -> Option<&AccessKey> {
        self.by_name.get(name).map(|key| &**key)
    }

    /// The key with this ID. The caller must still verify the secret.
    pub fn with_id(&self, id: &str) -> Option<&AccessKey> {
        self.by_id.get(id).map(|key| &**key)
    }

    /// Adds a key. Returns false and changes nothing if its name or its ID is already used.
    pub fn add(&mut self, key: AccessKey) -> bool {
        let is_taken = self.by_name.contains_key(&key.name) || self.by_id.contains_key(&key.id);
        if !is_taken {
            let key = Arc::new(key);
            self.by_id.insert(key.id.clone(), key.clone());
            self.by_name.insert(key.name.clone(), key);
        }
        !is_taken
    }

    /// Removes a key. Returns whether it existed.
    pub fn remove(&mut self, name: &KeyName) -> bool {
        let key = self.by_name.remove(name);
        if let Some(key) = &key {
            self.by_id.remove(&key.id);
        }
        key.is_some()
    }
}

impl Borrow<str> for KeyId {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for KeyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

impl fmt::Debug for ScramDigests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

impl fmt::Debug for AccessKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
