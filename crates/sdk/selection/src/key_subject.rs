//! Whether the keys of a topic have a subject. Without one, a key that begins like an encoded one can be a plain number.

use std::time::Duration;

use flotilla_client::internal::subjects::has_versions;
use flotilla_client::{Admin, ApiError, ClientError, ErrorCode, TopicName};
use flotilla_types::SubjectName;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::topic_subjects;

const CACHE_TIME: Duration = Duration::from_secs(5);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
pub(crate) enum KeySubject {
    Present,
    Absent,
    Unknown(Box<ClientError>),
}

pub(crate) struct KeySubjectLookup {
    admin: Admin,
    topic: TopicName,
    cached: Mutex<Option<(Instant, KeySubject)>>,
}

impl KeySubjectLookup {
    pub(crate) fn new(admin: Admin, topic: &TopicName) -> Self {
        Self {
            admin,
            topic: topic.clone(),
            cached: Mutex::new(None),
        }
    }

    pub(crate) async fn get(&self) -> KeySubject {
        let cached = self.cached.lock().clone();
        if let Some((at, found)) = cached
            && at.elapsed() < CACHE_TIME
        {
            return found;
        }
        let found = match timeout(LOOKUP_TIMEOUT, self.exists()).await {
            Ok(Ok(true)) => KeySubject::Present,
            Ok(Ok(false)) => KeySubject::Absent,
            Ok(Err(error)) => return KeySubject::Unknown(Box::new(error)),
            Err(_) => {
                let error = ApiError::new(ErrorCode::Timeout, "the registry does not respond");
                return KeySubject::Unknown(Box::new(error.into()));
            }
        };
        *self.cached.lock() = Some((Instant::now(), found.clone()));
        found
    }

    async fn exists(&self) -> Result<bool, ClientError> {
        let usual = SubjectName::of_keys(&self.topic);
        let selected = topic_subjects::read(&self.admin, &self.topic).await?;
        if selected.of_keys(&self.topic).names() != std::slice::from_ref(&usual) {
            return Ok(true);
        }
        has_versions(&self.admin, &usual).await
    }
}
