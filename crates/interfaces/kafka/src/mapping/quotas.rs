//! Quotas in the form of Kafka's client quotas. Only users have them: a client chooses its ID itself.

use flotilla_client::admin::QuotaUpdate;
use flotilla_client::{QuotaKind, QuotaLimits};

use super::acl_user::{principal_of, user_of};

/// The only type of entity.
pub(crate) const USER: &str = "user";
const DEFAULT_USER: &str = "*";
const USER_PREFIX: &str = "User:";
/// The other limits have no counterpart in Kafka, and keep their keys.
const KEYS: [(&str, QuotaKind); 2] = [
    ("producer_byte_rate", QuotaKind::WriteRate),
    ("consumer_byte_rate", QuotaKind::ReadRate),
];

/// The type and the name of a part of an entity. `None` is the default.
pub(crate) type EntityPart = (String, Option<String>);

/// The principal of a user.
pub(crate) fn principal_named(user: Option<&str>) -> String {
    let principal = user.and_then(|name| principal_of(&format!("{USER_PREFIX}{name}")));
    principal.unwrap_or_else(|| DEFAULT_USER.to_owned())
}

/// `None` is the default user.
pub(crate) fn user_named(principal: &str) -> Option<String> {
    (principal != DEFAULT_USER).then(|| user_of(principal).split_off(USER_PREFIX.len()))
}

pub(crate) fn key_of(kind: QuotaKind) -> &'static str {
    let known = KEYS.iter().find(|(_, ours)| *ours == kind);
    known.map_or_else(|| kind.as_str(), |(key, _)| *key)
}

/// A value of `None` removes a limit. The error says what to change.
pub(crate) fn to_update(
    entity: &[EntityPart],
    operations: &[(String, Option<f64>)],
) -> Result<QuotaUpdate, String> {
    let user = match entity {
        [(kind, name)] if kind == USER => name.as_deref(),
        _ => return Err(
            "quotas apply to users, not to client IDs or addresses: use the entity type user alone"
                .to_owned(),
        ),
    };
    let mut update = QuotaUpdate::new(principal_named(user), QuotaLimits::default(), Vec::new());
    for (key, value) in operations {
        let kind = kind_of(key)?;
        if update.set.get(kind).is_some() || update.unset.contains(&kind) {
            return Err(format!("{key} occurs twice"));
        }
        match *value {
            None => update.unset.push(kind),
            Some(value) if value >= 0.0 && value.fract() == 0.0 => {
                let set = update.set.with(kind, value as u64);
                update.set = set.map_err(|error| error.to_string())?;
            }
            Some(value) => {
                return Err(format!(
                    "{key} must be a positive whole number, not {value}"
                ));
            }
        }
    }
    Ok(update)
}

fn kind_of(key: &str) -> Result<QuotaKind, String> {
    let mut kinds = QuotaKind::ALL.iter().copied();
    kinds.find(|kind| key_of(*kind) == key).ok_or_else(|| {
        let keys: Vec<_> = QuotaKind::ALL.iter().map(|kind| key_of(*kind)).collect();
        let key = &key[..key.floor_char_boundary(100)];
        format!(
            "the quota {key:?} is not supported: use one of {}",
            keys.join(", ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_round_trip() {
        for principal in ["*", "anonymous", "key:shop", "key:*", "token:shop"] {
            assert_eq!(principal_named(user_named(principal).as_deref()), principal);
        }
    }

    #[test]
    fn values_must_be_positive_and_whole() {
        let update = |value| {
            let operations = [("producer_byte_rate".to_owned(), Some(value))];
            to_update(&[(USER.to_owned(), None)], &operations)
        };
        assert_eq!(
            update(1e6).unwrap().set.get(QuotaKind::WriteRate),
            Some(1_000_000)
        );
        for invalid in [0.0, -1.0, 0.5, 1e300, f64::NAN, f64::INFINITY] {
            assert!(update(invalid).is_err(), "{invalid}");
        }
    }
}
