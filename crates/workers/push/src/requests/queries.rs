//! Handles the requests that do not change the progress: test messages, and dry runs of a redrive. They do not wait for
//! other requests, and are handled even while the subscription is paused.

use std::collections::BTreeSet;
use std::sync::Arc;

use flotilla_client::ClientError;
use flotilla_client::admin::{
    RedriveOptions, SubscriptionAnswer, SubscriptionRequest, SubscriptionResult, TestResult,
};
use flotilla_worker::Tasks;
use tokio::time::Instant;

use super::prepare::{self, Redriven, Topics};
use crate::context::Context;
use crate::metadata_changes::MetadataChanges;
use crate::progress::Ledger;
use crate::report::Report;
use crate::settings::Settings;

pub(crate) struct Queries {
    context: Arc<Context>,
    /// The listed requests that this node has started.
    started: BTreeSet<u64>,
    tasks: Tasks<QueryResult>,
}

pub(crate) struct QueryResult {
    request: u64,
    result: Result<SubscriptionResult, ClientError>,
}

impl Queries {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        Self {
            context,
            started: BTreeSet::new(),
            tasks: Tasks::new(),
        }
    }

    /// Starts new requests, and removes those with a result from the list. After a takeover, the next node starts all
    /// listed requests again.
    pub(crate) fn advance(
        &mut self,
        settings: &Settings,
        ledger: &Ledger,
        report: &Report,
        metadata: &mut MetadataChanges,
    ) {
        let listed = &settings.subscription().requests;
        self.started.retain(|number| listed.contains_key(number));
        for (&number, request) in listed.iter().filter(|(_, request)| request.only_asks()) {
            if !self.started.insert(number) {
                if report.has_result(number) {
                    metadata.remove_request(number);
                }
            } else if let SubscriptionRequest::RedriveDryRun(options) = request {
                self.start_dry_run(number, options.clone(), ledger);
            } else {
                self.start_test(number, settings, report.problem().map(str::to_owned));
            }
        }
    }

    /// The next result, or `None` if no request is in progress. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<QueryResult> {
        self.tasks.join_next().await
    }

    /// Adds the result to the report. Returns false if the request failed. It is repeated later.
    pub(crate) fn on_result(&mut self, result: QueryResult, report: &mut Report) -> bool {
        let QueryResult { request, result } = result;
        match result {
            Ok(result) => {
                report.note_result(SubscriptionAnswer { request, result });
                true
            }
            Err(error) => {
                report.note_failure(format!(
                    "cannot count the dead letters for a dry run: {error}"
                ));
                self.started.remove(&request);
                false
            }
        }
    }

    fn start_dry_run(&mut self, request: u64, options: RedriveOptions, ledger: &Ledger) {
        let (topics, redriven) = (Topics::of(&self.context), Redriven::of(ledger));
        self.tasks.spawn(async move {
            let redrive = prepare::redrive(&topics, request, options, redriven).await;
            let result = redrive.map(|redrive| SubscriptionResult::RedriveDryRun {
                messages: redrive.total(),
            });
            QueryResult { request, result }
        });
    }

    /// Sends a test message, unless there is a problem that prevents all deliveries.
    fn start_test(&mut self, request: u64, settings: &Settings, problem: Option<String>) {
        let recipient = Arc::clone(settings.recipient());
        let (outbound, topic) = (self.context.outbound.clone(), self.context.topic.clone());
        self.tasks.spawn(async move {
            let started = Instant::now();
            let (status, detail) = match problem {
                Some(problem) => (None, problem),
                None => recipient.test(&outbound, topic, request).await,
            };
            let result = Ok(SubscriptionResult::Test(TestResult {
                duration: started.elapsed(),
                status,
                detail,
            }));
            QueryResult { request, result }
        });
    }
}
