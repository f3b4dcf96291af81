//! Checks the signing secrets that a subscription refers to.

use std::path::Path;

use flotilla_config::SubscriptionSecret;
use flotilla_protocol::ApiError;
use flotilla_secrets::{check_signing_secret, read_secret_file, read_secret_variable};
use flotilla_state::metadata::Work;
use flotilla_types::ErrorCode;

/// Refuses a new reference to an ambiguous signing secret. The error tells something about the secret, so the caller must be
/// allowed to use it. One that this node cannot read yet is accepted: the state of the subscription reports it.
pub(super) fn check_references(
    wanted: &Work,
    present: Option<&Work>,
    directory: &Path,
) -> Result<(), ApiError> {
    let known = present.map(secrets_of).unwrap_or_default();
    for secret in secrets_of(wanted) {
        let text = match &secret {
            _ if known.contains(&secret) => continue,
            SubscriptionSecret::File(name) => read_secret_file(name, directory),
            SubscriptionSecret::Variable(name) => read_secret_variable(name),
            _ => continue,
        };
        if let Ok(Err(problem)) = text.map(|text| check_signing_secret(&text)) {
            let message = format!("the signing secret {secret} {problem}");
            return Err(ApiError::new(ErrorCode::ConfigInvalid, message));
        }
    }
    Ok(())
}

fn secrets_of(work: &Work) -> Vec<SubscriptionSecret> {
    let list = work
        .config
        .get("signing_secrets")
        .map_or("", String::as_str);
    list.split(',')
        .filter_map(SubscriptionSecret::parse)
        .collect()
}
