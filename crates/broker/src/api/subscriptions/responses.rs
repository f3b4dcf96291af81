//! Hides the responses of an endpoint, and the reasons of workers, from callers that may not read the messages. An error often repeats the request.

use flotilla_protocol::v1;

/// The state of a subscription quotes a response after these words, its status and a colon.
const RESPONSE_PREFIX: &str = "the endpoint answered ";
const STATUS_DIGITS: usize = 3;
const HIDDEN: &str = "(the response is shown only to callers that may consume the topic)";
const HIDDEN_REASON: &str = "(the reason is shown only to callers that may consume the topic)";

/// The error of a filter can quote the message.
pub(super) fn hide_filter_error(state: &mut v1::SubscriptionState) {
    if let Some(failure) = &mut state.filter_failure {
        HIDDEN_REASON.clone_into(&mut failure.error);
    }
}

pub(super) fn hide_reasons(state: &mut v1::SubscriptionState) {
    for attempt in &mut state.last_attempts {
        if !attempt.detail.is_empty() {
            HIDDEN_REASON.clone_into(&mut attempt.detail);
        }
    }
}

pub(super) fn hide_responses(state: &mut v1::SubscriptionState) {
    for attempt in &mut state.last_attempts {
        if attempt.status != 0 && !attempt.detail.is_empty() {
            HIDDEN.clone_into(&mut attempt.detail);
        }
    }
    let Some(start) = state.detail.find(RESPONSE_PREFIX) else {
        return;
    };
    let end = start + RESPONSE_PREFIX.len() + STATUS_DIGITS;
    if state.detail.as_bytes().get(end) == Some(&b':') {
        state.detail.truncate(end);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_status_of_a_response_remains() {
        let attempt = |status, detail: &str| v1::DeliveryAttempt {
            status,
            detail: detail.to_owned(),
            ..v1::DeliveryAttempt::default()
        };
        let mut state = v1::SubscriptionState {
            detail: "Last failure: the endpoint answered 422: card 4111".to_owned(),
            last_attempts: vec![attempt(422, "card 4111"), attempt(0, "cannot connect")],
            ..v1::SubscriptionState::default()
        };
        hide_responses(&mut state);
        assert_eq!(state.detail, "Last failure: the endpoint answered 422");
        assert_eq!(
            state.last_attempts,
            [attempt(422, HIDDEN), attempt(0, "cannot connect")]
        );
    }
}
