//! Member ids that this node has issued and that have not joined their groups yet.
//!
//! A new member asks for an id and then joins with it, so that a repeated request adds no second member. Any other unknown
//! id belongs to a member that was removed. It must get an error, because it has lost its partitions.

use std::num::NonZeroUsize;

use lru::LruCache;
use parking_lot::Mutex;
use uuid::Uuid;

/// A client whose id is forgotten asks for another one.
const UNUSED_MAX: NonZeroUsize = NonZeroUsize::new(4_096).expect("invariant: it is not zero");
const PREFIX_CHARS_MAX: usize = 200;

pub(crate) struct MemberIds {
    unused: Mutex<LruCache<String, ()>>,
}

impl MemberIds {
    pub(crate) fn new() -> Self {
        Self {
            unused: Mutex::new(LruCache::new(UNUSED_MAX)),
        }
    }

    /// A new id that begins with the name of the client or instance.
    pub(crate) fn issue(&self, name: &str) -> String {
        let is_allowed = |c: &char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        let prefix: String = name
            .chars()
            .filter(is_allowed)
            .take(PREFIX_CHARS_MAX)
            .collect();
        let id = format!("{prefix}-{}", Uuid::new_v4());
        self.unused.lock().put(id.clone(), ());
        id
    }

    /// Whether this is the first use of an id that was issued here.
    pub(crate) fn redeem(&self, id: &str) -> bool {
        self.unused.lock().pop(id).is_some()
    }
}
