//! Recent examinations of the cluster, so that consoles which poll share the work.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use flotilla_client::admin::Surveyor;
use flotilla_client::{ClientError, Principal, Timestamp};
use flotilla_doctor::{Examination, Scope};
use flotilla_ingress::CallerClient;
use flotilla_types::kafka_acl::CallContext;
use lru::LruCache;
use tokio::time::Instant;

const AGE_MAX: Duration = Duration::from_secs(5);
const CALLERS_MAX: NonZeroUsize = NonZeroUsize::new(32).expect("invariant: it is not zero");

/// One for each caller, because callers see different groups, subscriptions and connectors.
pub(crate) struct Examinations(parking_lot::Mutex<LruCache<Key, Arc<Shared>>>);

type Key = (Principal, Option<CallContext>, Scope);

/// It is locked during an examination, so that concurrent requests wait for its result.
type Shared = tokio::sync::Mutex<Examiner>;

struct Examiner {
    surveyor: Surveyor,
    last: Option<(Instant, Arc<Examination>)>,
}

impl Examinations {
    pub(crate) fn new() -> Self {
        Self(LruCache::new(CALLERS_MAX).into())
    }

    pub(crate) async fn recent(
        &self,
        caller: &CallerClient,
        scope: Scope,
        now: Timestamp,
    ) -> Result<Arc<Examination>, ClientError> {
        let admin = caller.client.admin();
        let shared = Arc::clone(self.0.lock().get_or_insert(
            (caller.principal.clone(), caller.principal.context(), scope),
            || {
                let surveyor = match scope {
                    Scope::Cluster => admin.surveyor(),
                    Scope::Visible => admin.visible_surveyor(),
                };
                Arc::new(
                    Examiner {
                        surveyor,
                        last: None,
                    }
                    .into(),
                )
            },
        ));
        let Examiner { surveyor, last } = &mut *shared.lock().await;
        if let Some((_, recent)) = last.as_ref().filter(|(at, _)| at.elapsed() < AGE_MAX) {
            return Ok(Arc::clone(recent));
        }
        let examination = match scope {
            Scope::Cluster => {
                Examination::take(&admin, surveyor, admin.describe_nodes(), now).await?
            }
            Scope::Visible => Examination::take_visible(&admin, surveyor, now).await?,
        };
        Ok(Arc::clone(
            &last.insert((Instant::now(), Arc::new(examination))).1,
        ))
    }
}
