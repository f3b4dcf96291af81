//! What all deliveries of one message have in common.

use aws_lc_rs::digest::{Context, SHA256};
use axum::http::HeaderMap;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use crate::{Message, signature};

/// This is `webhook-id`, because the signature covers it: a replayed request with other headers is still recognised.
pub(crate) fn identity(headers: &HeaderMap, message: &Message) -> String {
    let id = headers.get(signature::ID).map(|id| id.as_bytes());
    let Some(id) = id.filter(|id| !id.is_empty()).map(String::from_utf8_lossy) else {
        // A message id is unique in its topic only.
        return format!("{}/{}", message.topic, message.id);
    };
    if !can_repeat(&id) {
        return id.into_owned();
    }
    let published_at = headers.get("x-kb-publishtime").map(|at| at.as_bytes());
    let mut hash = Context::new(&SHA256);
    for part in [
        message.id.as_bytes(),
        published_at.unwrap_or_default(),
        &message.body,
    ] {
        hash.update(&(part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    format!("{id} {}", URL_SAFE_NO_PAD.encode(hash.finish()))
}

/// Whether the id has the form of the first release, `TOPIC_PARTITION_OFFSET`, which a topic that is created again repeats.
fn can_repeat(id: &str) -> bool {
    let is_number = |part: &&str| part.parse::<u64>().is_ok();
    id.rsplit('_').take(2).filter(is_number).count() == 2
}
