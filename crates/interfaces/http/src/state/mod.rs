//! The shared state of all handlers.

mod examinations;

use std::sync::Arc;

use flotilla_compute::Places;
use flotilla_ingress::Callers;
use tokio::sync::Semaphore;

use self::examinations::Examinations;
use crate::body::Bodies;
use crate::config::HttpConfig;
use crate::status::NodeStatus;

/// Further searches wait, so that they leave CPU time for producers.
const SEARCHES_MAX: usize = 3;
const SEARCHES_PER_PRINCIPAL_MAX: usize = 2;

#[derive(Clone)]
pub(crate) struct HttpState {
    pub(crate) config: Arc<HttpConfig>,
    pub(crate) callers: Callers,
    pub(crate) status: Arc<dyn NodeStatus>,
    pub(crate) bodies: Bodies,
    /// One permit for each live tail.
    pub(crate) tails: Arc<Semaphore>,
    /// One place for each request that searches a topic.
    pub(crate) searches: Arc<Places>,
    pub(crate) examinations: Arc<Examinations>,
}

impl HttpState {
    pub(crate) fn new(config: &HttpConfig, callers: Callers, status: Arc<dyn NodeStatus>) -> Self {
        Self {
            config: Arc::new(config.clone()),
            callers,
            status,
            bodies: Bodies::new(config.body_limit, config.bodies_bytes_max),
            tails: Arc::new(Semaphore::new(config.tails_max)),
            searches: Arc::new(Places::new(SEARCHES_MAX, SEARCHES_PER_PRINCIPAL_MAX)),
            examinations: Arc::new(Examinations::new()),
        }
    }
}
