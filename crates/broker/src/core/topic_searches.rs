//! Searches among the topics that run in the background, and their results for the current topics.

use std::collections::HashMap;
use std::sync::Arc;

use flotilla_compute::Share;
use flotilla_types::TopicId;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

/// With this many searches, the results are dropped. It is enough for the largest group.
const SEARCHES_MAX: usize = 4_096;

#[derive(Default)]
pub(crate) struct TopicSearches(Mutex<OfVersion>);

#[derive(Default)]
struct OfVersion {
    topics_version: u64,
    searches: HashMap<String, Arc<TopicSearch>>,
}

/// It ends when it is dropped.
pub(crate) struct TopicSearch {
    pub(crate) started: Instant,
    found: watch::Receiver<Option<Arc<[TopicId]>>>,
    task: AbortOnDropHandle<()>,
}

impl TopicSearches {
    /// Runs `find`, unless there is a search for this text among the same topics.
    pub(crate) fn get_or_start(
        &self,
        topics_version: u64,
        text: &str,
        share: Share,
        find: impl FnOnce() -> Arc<[TopicId]> + Send + 'static,
    ) -> Arc<TopicSearch> {
        let mut known = self.0.lock();
        if known.topics_version != topics_version {
            known.topics_version = topics_version;
            known.searches.clear();
        }
        if let Some(search) = known.searches.get(text) {
            return Arc::clone(search);
        }
        if known.searches.len() >= SEARCHES_MAX {
            known
                .searches
                .retain(|_, search| !search.task.is_finished());
        }
        let (sender, found) = watch::channel(None);
        let task = tokio::spawn(async move {
            sender.send_replace(flotilla_compute::run(&share, find).await.ok());
        });
        let search = Arc::new(TopicSearch {
            started: Instant::now(),
            found,
            task: AbortOnDropHandle::new(task),
        });
        known.searches.insert(text.to_owned(), Arc::clone(&search));
        search
    }
}

impl TopicSearch {
    /// `None` if the search has failed.
    pub(crate) async fn topics(&self) -> Option<Arc<[TopicId]>> {
        let mut found = self.found.clone();
        found.wait_for(Option::is_some).await.ok()?.clone()
    }
}
