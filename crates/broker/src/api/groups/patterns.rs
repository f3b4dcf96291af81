//! Finds the topics that the patterns of members match.
//!
//! A search compiles a regular expression and reads the names of all topics, so it runs in the background. It outlives the call
//! that has started it, and its result is kept until a topic changes. So a group with slow patterns is assigned in a later
//! round of the maintenance loop, and does not hold up the others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flotilla_compute::{Share, is_abandoned};
use flotilla_state::metadata::{MetadataState, Topic};
use flotilla_types::TopicId;
use tokio::time::timeout_at;

use crate::core::name_pattern::matcher;
use crate::core::node::Node;
use crate::core::topic_searches::TopicSearch;

/// A search is brief if it ends this soon after its start.
const BRIEF: Duration = Duration::from_millis(200);

/// The searches for the patterns of one group.
pub(super) struct Searches(Vec<(String, Arc<TopicSearch>)>);

/// Their results.
pub(super) struct Matches(BTreeMap<String, Arc<[TopicId]>>);

impl Searches {
    pub(super) fn start(
        node: &Node,
        metadata: &Arc<MetadataState>,
        patterns: BTreeMap<String, Share>,
    ) -> Self {
        let searches = patterns.into_iter().map(|(pattern, share)| {
            let (state, text) = (Arc::clone(metadata), pattern.clone());
            let find = move || matching(&state, &text);
            let search =
                node.topic_searches
                    .get_or_start(metadata.topics_version(), &pattern, share, find);
            (pattern, search)
        });
        Self(searches.collect())
    }

    /// `None` if a search has failed.
    pub(super) async fn finish(self) -> Option<Matches> {
        let mut matches = BTreeMap::new();
        for (pattern, search) in self.0 {
            matches.insert(pattern, search.topics().await?);
        }
        Some(Matches(matches))
    }

    pub(super) async fn finish_if_brief(self) -> Option<Matches> {
        match self.0.iter().map(|(_, search)| search.started).max() {
            Some(started) => timeout_at(started + BRIEF, self.finish()).await.ok()?,
            None => self.finish().await,
        }
    }
}

impl Matches {
    /// `None` if there was no search for this pattern.
    pub(super) fn topics<'a>(
        &self,
        metadata: &'a MetadataState,
        pattern: &str,
    ) -> Option<Vec<&'a Topic>> {
        let ids = self.0.get(pattern)?.iter();
        Some(ids.filter_map(|id| metadata.topic(*id)).collect())
    }
}

fn matching(metadata: &MetadataState, pattern: &str) -> Arc<[TopicId]> {
    // The pattern was validated when the member joined.
    let Ok(matcher) = matcher(pattern) else {
        return Arc::default();
    };
    let topics = metadata.public_topics().take_while(|_| !is_abandoned());
    let topics = topics.filter(|topic| matcher.is_match(topic.name.as_str()));
    topics.map(|topic| topic.id).collect()
}
