//! Answers requests that do not change the progress: test messages, and dry runs of a redrive. They do not wait for other
//! requests, and are also answered while the subscription is paused.

use std::sync::Arc;

use flotilla_client::admin::{
    SubscriptionAnswer, SubscriptionRequest, SubscriptionResult, TestResult,
};
use tokio::time::Instant;

use super::Delivery;
use crate::requests::prepare as requests;

impl Delivery {
    /// Starts with new requests, and removes answered ones from the list. After a takeover, the next node starts again with
    /// the requests in the list.
    pub(super) fn answer_requests(&mut self) {
        let listed = self.subscription.requests.clone();
        self.asked.retain(|number| listed.contains_key(number));
        for (number, request) in listed {
            if !request.only_asks() {
                continue;
            }
            if self.asked.insert(number) {
                self.answer(number, request);
            } else if self.report.has_answer(number) {
                self.remove_request(number);
            }
        }
    }

    fn answer(&mut self, number: u64, request: SubscriptionRequest) {
        if let SubscriptionRequest::RedriveDryRun(options) = request {
            let (topics, redriven) = (self.topics(), self.redriven());
            self.answering.spawn(async move {
                let redrive = requests::redrive(&topics, (number, options), redriven).await;
                let result = redrive.map(|redrive| SubscriptionResult::RedriveDryRun {
                    messages: redrive.total(),
                });
                (number, result.ok())
            });
            return;
        }
        let (recipient, outbound) = (Arc::clone(&self.recipient), self.tools.outbound.clone());
        let (topic, problem) = (self.subscription.topic.clone(), self.report.problem());
        let problem = problem.map(str::to_owned);
        self.answering.spawn(async move {
            let started = Instant::now();
            let (status, detail) = match problem {
                Some(problem) => (None, problem),
                None => recipient.test(&outbound, topic, number).await,
            };
            let result = TestResult {
                duration: started.elapsed(),
                status,
                detail,
            };
            (number, Some(SubscriptionResult::Test(result)))
        });
    }

    /// A request without an answer is repeated later.
    pub(super) fn on_answered(&mut self, request: u64, result: Option<SubscriptionResult>) {
        let Some(result) = result else {
            self.asked.remove(&request);
            return;
        };
        self.report
            .note_answer(SubscriptionAnswer { request, result });
        self.publish_state();
        self.answer_requests();
    }
}
