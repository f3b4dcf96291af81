//! API keys, for callers without a token issuer.

use std::fmt;

use aws_lc_rs::{constant_time, digest, rand};
use zeroize::Zeroizing;

const PREFIX: &str = "flk_";
const ID_CHARS: usize = 10;
/// 43 characters from an alphabet of 62 provide slightly more than 256 bits.
const SECRET_CHARS: usize = 43;
const CHECKSUM_CHARS: usize = 6;
const TEXT_BYTES: usize = PREFIX.len() + ID_CHARS + 1 + SECRET_CHARS + CHECKSUM_CHARS;

/// Without the digits that resemble letters.
const ID_ALPHABET: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
const SECRET_ALPHABET: &[u8; 62] =
    b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// A secret API key: `flk_<id>_<secret>`. The secret ends with a checksum, which distinguishes a mistyped key
/// from an unknown one. The prefix allows secret scanners to find keys. The memory is wiped when the key is
/// dropped.
#[derive(Clone)]
pub struct ApiKey {
    text: Zeroizing<String>,
}

/// The public part of an API key: ten lower-case letters and digits. It identifies the key but does not
/// authenticate.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ApiKeyId(String);

/// The stored part of an API key: the SHA-256 hash of its text. The secret has 256 random bits, so it cannot be
/// found by brute force. A slow password hash would only slow down requests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct ApiKeyHash([u8; 32]);

/// Why a string is not a valid API key. This does not reveal whether the key exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApiKeyError {
    #[error("not an API key: API keys begin with {PREFIX} and have {TEXT_BYTES} characters")]
    NotAnApiKey,
    #[error("the API key is mistyped: its checksum does not match")]
    Mistyped,
}

impl ApiKey {
    /// Creates a new key. Store only its hash; the key itself is shown to its owner once.
    ///
    /// # Panics
    ///
    /// Panics if the operating system provides no random numbers.
    pub fn generate() -> (Self, ApiKeyHash) {
        let mut id = String::with_capacity(ID_CHARS);
        push_random(&mut id, ID_ALPHABET, ID_CHARS);
        Self::generate_with_id(&ApiKeyId(id))
    }

    /// Creates another secret for a key. The id is the salt for SCRAM, so one challenge serves both secrets.
    ///
    /// # Panics
    ///
    /// Panics if the operating system provides no random numbers.
    pub fn generate_with_id(id: &ApiKeyId) -> (Self, ApiKeyHash) {
        let mut text = Zeroizing::new(String::with_capacity(TEXT_BYTES));
        text.push_str(PREFIX);
        text.push_str(id.as_str());
        text.push('_');
        push_random(&mut text, SECRET_ALPHABET, SECRET_CHARS);
        let checksum = checksum(&text);
        text.push_str(&checksum);
        let key = Self { text };
        let hash = key.hash();
        (key, hash)
    }

    /// # Errors
    ///
    /// The format is invalid, or the checksum does not match.
    pub fn parse(text: &str) -> Result<Self, ApiKeyError> {
        let rest = text.strip_prefix(PREFIX);
        let parts = rest.and_then(|rest| rest.split_once('_'));
        let (id, secret) = parts.ok_or(ApiKeyError::NotAnApiKey)?;
        let is_of = |part: &str, alphabet: &[u8]| part.bytes().all(|b| alphabet.contains(&b));
        if text.len() != TEXT_BYTES
            || id.len() != ID_CHARS
            || !is_of(id, ID_ALPHABET)
            || !is_of(secret, SECRET_ALPHABET)
        {
            return Err(ApiKeyError::NotAnApiKey);
        }
        let (key, sum) = text.split_at(TEXT_BYTES - CHECKSUM_CHARS);
        if checksum(key) != sum {
            return Err(ApiKeyError::Mistyped);
        }
        Ok(Self {
            text: Zeroizing::new(text.to_owned()),
        })
    }

    pub fn id(&self) -> ApiKeyId {
        ApiKeyId(self.text[PREFIX.len()..PREFIX.len() + ID_CHARS].to_owned())
    }

    pub fn hash(&self) -> ApiKeyHash {
        ApiKeyHash(sha256(self.text.as_bytes()))
    }

    /// The secret text of the key, to be shown to its owner.
    pub fn reveal(&self) -> &str {
        &self.text
    }
}

impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ApiKey({PREFIX}{}_…)", self.id())
    }
}

impl ApiKeyId {
    /// Parses a stored id.
    ///
    /// # Errors
    ///
    /// The format is invalid.
    pub fn parse(text: &str) -> Result<Self, ApiKeyError> {
        if text.len() == ID_CHARS && text.bytes().all(|b| ID_ALPHABET.contains(&b)) {
            return Ok(Self(text.to_owned()));
        }
        Err(ApiKeyError::NotAnApiKey)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ApiKeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl ApiKeyHash {
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// Whether this is the hash of `key`. Runs in constant time.
    #[must_use]
    pub fn verify(&self, key: &ApiKey) -> bool {
        constant_time::verify_slices_are_equal(&self.0, &key.hash().0).is_ok()
    }
}

impl fmt::Debug for ApiKeyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiKeyHash(…)")
    }
}

/// Appends random characters with equal probability: bytes beyond the last complete alphabet are discarded.
fn push_random(text: &mut String, alphabet: &[u8], count: usize) {
    let end = 256 - 256 % alphabet.len();
    let mut missing = count;
    while missing > 0 {
        let mut bytes = Zeroizing::new([0; 64]);
        rand::fill(bytes.as_mut()).expect("the system has randomness to give");
        let drawn = bytes.iter().map(|byte| usize::from(*byte));
        for index in drawn.filter(|index| *index < end).take(missing) {
            text.push(char::from(alphabet[index % alphabet.len()]));
            missing -= 1;
        }
    }
}

/// Detects all typing errors except one in a billion. It adds no entropy to the secret, and reveals nothing
/// about it without the whole key.
fn checksum(key: &str) -> String {
    let hash = sha256(format!("flotilla api key {key}").as_bytes());
    let hash = hash[..CHECKSUM_CHARS].iter();
    let characters = hash.map(|byte| ID_ALPHABET[usize::from(byte % 32)]);
    characters.map(char::from).collect()
}

fn sha256(bytes: &[u8]) -> [u8; 32] {
    let mut hash = [0; 32];
    hash.copy_from_slice(digest::digest(&digest::SHA256, bytes).as_ref());
    hash
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn key_is_identified_by_its_hash() {
        let (key, hash) = ApiKey::generate();
        let (other, _) = ApiKey::generate();
        let kept = ApiKeyHash::from_bytes(*hash.as_bytes());
        let parsed = ApiKey::parse(key.reveal()).unwrap();
        assert!(kept.verify(&parsed));
        assert!(!kept.verify(&other));
        assert_eq!(parsed.id(), key.id());
        assert_eq!(ApiKeyId::parse(key.id().as_str()), Ok(key.id()));
    }

    #[test]
    fn key_format_is_stable() {
        let (key, _) = ApiKey::generate();
        let text = key.reveal();
        assert_eq!(text.len(), 64);
        assert!(text.starts_with(&format!("flk_{}_", key.id())));
        assert!(text.is_ascii());
    }

    #[test]
    fn generated_keys_are_unique_and_use_all_characters() {
        let keys: Vec<_> = (0..500).map(|_| ApiKey::generate().0).collect();
        let ids: HashSet<_> = keys.iter().map(ApiKey::id).collect();
        assert_eq!(ids.len(), keys.len());
        let secrets = keys.iter().map(|key| &key.reveal()[15..58]);
        let used: HashSet<char> = secrets.flat_map(str::chars).collect();
        assert_eq!(used.len(), SECRET_ALPHABET.len());
    }

    #[test]
    fn mistyped_characters_are_detected() {
        let (key, _) = ApiKey::generate();
        for at in 0..TEXT_BYTES {
            let mut text = key.reveal().to_owned().into_bytes();
            text[at] = if text[at] == b'a' { b'b' } else { b'a' };
            let mistyped = String::from_utf8(text).unwrap();
            let refused = ApiKey::parse(&mistyped).unwrap_err();
            let is_form = at < PREFIX.len() || at == PREFIX.len() + ID_CHARS;
            assert_eq!(refused == ApiKeyError::NotAnApiKey, is_form, "{at}");
        }
    }

    #[test]
    fn malformed_keys_are_refused() {
        let (key, _) = ApiKey::generate();
        let long = "flk_".repeat(10_000);
        let spaced = format!(" {}", key.reveal());
        let upper = key.reveal().replace("flk_", "FLK_");
        for text in [
            "",
            "flk_",
            "flk__",
            "eyJhbGciOiJub25lIn0.e30.",
            "é",
            &long,
            &spaced,
            &upper,
        ] {
            assert_eq!(ApiKey::parse(text).unwrap_err(), ApiKeyError::NotAnApiKey);
        }
        assert!(ApiKeyId::parse("ABCDEFGHIJ").is_err());
    }

    #[test]
    fn debug_output_omits_secrets() {
        let (key, hash) = ApiKey::generate();
        let shown = format!("{key:?} {hash:?}");
        assert!(shown.contains(key.id().as_str()));
        assert!(!shown.contains(&key.reveal()[15..20]));
    }
}
