//! Access to the topics in a group. A rule for the group does not include them.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_state::access::Resource;
use tokio::time::timeout;

use crate::core::node::Node;
use crate::core::origin::Origin;

/// Maximum time to wait for a rule that another node already has.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(500);

/// Those of the topics that the caller may not describe.
pub(super) async fn hidden(
    node: &Node,
    origin: &Origin,
    mut topics: BTreeSet<String>,
) -> BTreeSet<String> {
    let is_hidden = |topic: &String| !node.sees(origin, Resource::Topic(topic));
    topics.retain(is_hidden);
    // A consumer that misses its committed offset starts anew, so a rule that was just granted must count.
    if !topics.is_empty() && matches!(timeout(CATCH_UP_TIMEOUT, node.catch_up()).await, Ok(Ok(())))
    {
        topics.retain(is_hidden);
    }
    topics
}
