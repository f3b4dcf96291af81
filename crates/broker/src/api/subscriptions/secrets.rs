//! Encrypts the secrets of subscriptions before they are stored, and hides them from users.

use std::collections::BTreeMap;

use flotilla_config::{SubscriptionSecret, SubscriptionSettings};
use flotilla_protocol::ApiError;
use flotilla_secrets::{SecretKeys, check_signing_secret, subscription_place};
use flotilla_types::{ErrorCode, WorkName};

const SIGNING_SECRETS: &str = "signing_secrets";

/// Encrypts the secrets of a configuration. Those that are hidden or unchanged stay as they are in `present`.
pub(crate) fn seal(
    name: &WorkName,
    mut config: SubscriptionSettings,
    present: Option<&SubscriptionSettings>,
    keys: Option<&SecretKeys>,
) -> Result<SubscriptionSettings, ApiError> {
    keep_hidden_headers(&mut config, present)?;
    let stored = present.map(stored).unwrap_or_default();
    let mut hidden_count = BTreeMap::<_, usize>::new();
    for (key, secret) in config.secrets_mut() {
        let known = stored.get(key).map(Vec::as_slice).unwrap_or_default();
        let sealed = match secret {
            SubscriptionSecret::File(_) | SubscriptionSecret::Variable(_) => continue,
            SubscriptionSecret::Sealed(text) if known.contains(text) => continue,
            SubscriptionSecret::Sealed(_) => {
                return Err(invalid(format!(
                    "{key} contains an encrypted secret of another place: write the secret itself"
                )));
            }
            SubscriptionSecret::Hidden => {
                let index = hidden_count.entry(key).or_default();
                *index += 1;
                let sealed = known.get(*index - 1).cloned();
                sealed.ok_or_else(|| unclear(key))?
            }
            SubscriptionSecret::Plain(text) => {
                let keys = keys.ok_or_else(|| no_key(key))?;
                let place = subscription_place(name.as_str(), key);
                let is_same =
                    |known: &&String| keys.open(&place, known).is_ok_and(|known| known == *text);
                let same = known.iter().find(is_same);
                if key == SIGNING_SECRETS && same.is_none() {
                    check_signing_secret(text)
                        .map_err(|problem| invalid(format!("a secret in {key} {problem}")))?;
                }
                keys.seal_again(&place, text, same.map(String::as_str))
            }
        };
        *secret = SubscriptionSecret::Sealed(sealed);
    }
    // With fewer of them, it would not be clear which secrets are to be removed.
    let has_all = |(key, count): (&&str, &usize)| stored.get(key).map_or(0, Vec::len) == *count;
    match hidden_count.iter().find(|hidden| !has_all(*hidden)) {
        Some((key, _)) => Err(unclear(key)),
        None => Ok(config),
    }
}

/// The configuration as users see it.
pub(crate) fn hide(mut config: SubscriptionSettings) -> SubscriptionSettings {
    for (_, secret) in config.secrets_mut() {
        if matches!(secret, SubscriptionSecret::Sealed(_)) {
            *secret = SubscriptionSecret::Hidden;
        }
    }
    config
}

/// Headers are matched by name. By position, one would get the secret of another when a header is replaced.
fn keep_hidden_headers(
    config: &mut SubscriptionSettings,
    present: Option<&SubscriptionSettings>,
) -> Result<(), ApiError> {
    let stored = present.map(|present| present.endpoint.headers.as_slice());
    let headers = config.endpoint.headers.iter_mut();
    for header in headers.filter(|header| header.value == SubscriptionSecret::Hidden) {
        let same = stored.unwrap_or_default().iter().find(|stored| {
            stored.name.eq_ignore_ascii_case(&header.name)
                && matches!(stored.value, SubscriptionSecret::Sealed(_))
        });
        let Some(same) = same else {
            return Err(invalid(format!(
                "headers contains {header}, but no secret is stored for this header: write the secret itself"
            )));
        };
        header.value = same.value.clone();
    }
    Ok(())
}

/// The encrypted secrets by key.
fn stored(config: &SubscriptionSettings) -> BTreeMap<&'static str, Vec<String>> {
    let mut stored = BTreeMap::<_, Vec<_>>::new();
    for (key, secret) in config.clone().secrets_mut() {
        if let SubscriptionSecret::Sealed(text) = secret {
            stored.entry(key).or_default().push(text.clone());
        }
    }
    stored
}

fn no_key(key: &str) -> ApiError {
    invalid(format!(
        "{key} cannot be stored, because the nodes have no key to encrypt it: set secrets.key_file on all nodes, or refer \
         to the secret with file:NAME or env:FLOTILLA_SECRET_NAME"
    ))
}

fn unclear(key: &str) -> ApiError {
    let hidden = SubscriptionSecret::Hidden;
    invalid(format!(
        "{key} contains {hidden}, which stands for a stored secret, but not as often as there are stored ones: write the \
         secrets themselves"
    ))
}

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::ConfigInvalid, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys() -> SecretKeys {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "abcdefghijklmnopqrstuvwxyz0123456789").unwrap();
        SecretKeys::load(file.path()).unwrap()
    }

    fn config(secrets: &str) -> SubscriptionSettings {
        let entries = [("endpoint", "http://a/"), ("signing_secrets", secrets)];
        SubscriptionSettings::parse(entries).unwrap()
    }

    #[test]
    fn hidden_secrets_are_kept_only_if_unambiguous() {
        let (name, keys) = (WorkName::parse("billing").unwrap(), keys());
        let seal = |secrets: &str, present: Option<&SubscriptionSettings>| {
            seal(&name, config(secrets), present, Some(&keys))
        };
        let both = seal("whsec_b2xk,file:a,whsec_bmV3", None).unwrap();
        let text = format!("{:?}", both.entries());
        assert!(
            !text.contains("whsec_") && text.contains("sealed:"),
            "{text}"
        );
        assert_eq!(hide(both.clone()), config("********,file:a,********"));

        let same = seal("********,file:a,********", Some(&both)).unwrap();
        assert_eq!(same, both);
        let typed = seal("whsec_b2xk,file:a,whsec_bmV3", Some(&both)).unwrap();
        assert_eq!(typed, both);
        let one = seal("whsec_bmV3", Some(&both)).unwrap();
        assert_eq!(one.config.signing_secrets, both.config.signing_secrets[2..]);
        assert_eq!(
            seal("whsec_b2xk,********", Some(&one))
                .unwrap()
                .config
                .signing_secrets[1..],
            one.config.signing_secrets
        );

        let refused = seal("********", Some(&both)).unwrap_err().message;
        assert!(
            refused.contains("write the secrets themselves"),
            "{refused}"
        );
        assert!(seal("********", None).is_err());
        assert!(seal(&one.config.signing_secrets[0].to_string(), None).is_err());
    }
}
