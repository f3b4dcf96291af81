//! A cache of valid tokens, so that their signatures are not verified for each request.
//!
//! Only valid tokens are cached, so invalid ones can neither fill the cache nor evict others. For each use, the
//! expiry of the token is checked, and whether the keys of its issuer are unchanged and valid.

use std::collections::HashMap;
use std::sync::Arc;

use aws_lc_rs::digest;

use crate::verified_token::VerifiedToken;

/// Maximum number of tokens in one of the two generations.
const GENERATION_TOKENS_MAX: usize = 5_000;
/// Maximum total size of the tokens in one generation. A cached entry has about the size of its token.
const GENERATION_BYTES_MAX: usize = 8 << 20;

/// The hash of a token. The token itself is not stored, so it cannot be read from memory.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct TokenHash([u8; 32]);

impl TokenHash {
    pub(crate) fn of(token: &str) -> Self {
        let hash = digest::digest(&digest::SHA256, token.as_bytes());
        let mut bytes = [0; 32];
        bytes.copy_from_slice(hash.as_ref());
        Self(bytes)
    }
}

#[derive(Clone)]
pub(crate) struct GoodToken {
    pub(crate) contents: Arc<VerifiedToken>,
    /// Index of the issuer that the token was verified for.
    pub(crate) issuer_index: usize,
    /// Version of the keys that the signature was verified with.
    pub(crate) keys_version: u64,
    /// Length of the token, in bytes.
    pub(crate) token_bytes: usize,
}

/// Two generations: a used token moves to the young one. When that is full, the old one is discarded. Tokens in
/// use therefore stay in the cache, without the need for a list.
#[derive(Default)]
pub(crate) struct TokenCache {
    young: HashMap<TokenHash, GoodToken>,
    young_bytes: usize,
    old: HashMap<TokenHash, GoodToken>,
}

impl TokenCache {
    pub(crate) fn get(&mut self, hash: TokenHash) -> Option<GoodToken> {
        if let Some(found) = self.young.get(&hash) {
            return Some(found.clone());
        }
        let found = self.old.remove(&hash)?;
        self.insert(hash, found.clone());
        Some(found)
    }

    pub(crate) fn insert(&mut self, hash: TokenHash, token: GoodToken) {
        let is_full = self.young.len() == GENERATION_TOKENS_MAX
            || self.young_bytes + token.token_bytes > GENERATION_BYTES_MAX;
        if is_full {
            self.old = std::mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        self.young_bytes += token.token_bytes;
        if let Some(before) = self.young.insert(hash, token) {
            self.young_bytes -= before.token_bytes;
        }
    }

    pub(crate) fn remove(&mut self, hash: TokenHash) {
        self.old.remove(&hash);
        if let Some(before) = self.young.remove(&hash) {
            self.young_bytes -= before.token_bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use flotilla_types::Timestamp;

    use super::*;

    fn good_token(token_bytes: usize) -> GoodToken {
        let contents = VerifiedToken {
            issuer: "i".to_owned(),
            principal: "p".to_owned(),
            subject: None,
            client_id: None,
            scopes: BTreeSet::new(),
            claims: BTreeMap::new(),
            expires_at: Timestamp::from_millis(0),
        };
        GoodToken {
            contents: Arc::new(contents),
            issuer_index: 0,
            keys_version: 0,
            token_bytes,
        }
    }

    #[test]
    fn cache_evicts_unused_tokens() {
        let mut cache = TokenCache::default();
        let used = TokenHash::of("used");
        cache.insert(used, good_token(1));
        for i in 0..50_000 {
            cache.insert(TokenHash::of(&i.to_string()), good_token(1_000));
            assert!(cache.get(used).is_some());
        }
        assert!(cache.get(TokenHash::of("0")).is_none());
        assert!(cache.young.len() + cache.old.len() <= 2 * GENERATION_TOKENS_MAX);
    }

    #[test]
    fn cache_holds_fewer_large_tokens() {
        let mut cache = TokenCache::default();
        for i in 0..10_000 {
            cache.insert(TokenHash::of(&i.to_string()), good_token(8 << 10));
        }
        assert!(cache.young.len() + cache.old.len() <= 2 * 1_024);
    }

    #[test]
    fn removing_a_token_frees_its_space() {
        let mut cache = TokenCache::default();
        let hash = TokenHash::of("a");
        cache.insert(hash, good_token(7));
        cache.insert(hash, good_token(9));
        assert_eq!(cache.young_bytes, 9);
        cache.remove(hash);
        assert!(cache.get(hash).is_none());
        assert_eq!(cache.young_bytes, 0);
    }
}
