//! The principals of the rules that an ACL for `User:NAME` becomes.
//!
//! In Kafka, one name covers all methods of authentication. A rule covers one, so an ACL can become several rules.

use std::collections::BTreeSet;

use flotilla_types::limits::PRINCIPAL_NAME_BYTES_MAX;
use flotilla_types::{KeyName, Principal, PrincipalKind, kafka_user};

const USER_PREFIX: &str = "User:";
/// After `User:`, these begin a principal as rules write it.
const RULE_PREFIXES: [&str; 4] = ["key:", "token:", "certificate:", "scope:"];

/// The callers that a name can refer to.
#[derive(Debug, Default)]
pub(crate) struct KnownUsers {
    pub(crate) accepts_tokens: bool,
    /// The names of API keys and users. Only needed if tokens are accepted.
    pub(crate) keys: BTreeSet<String>,
}

/// Why the principal of an ACL cannot be honoured.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UserError {
    #[error("the principal must have the form User:NAME")]
    NotAUser,
    #[error(
        "the name of the user is too long for a rule, which has {PRINCIPAL_NAME_BYTES_MAX} bytes for it: use \
         User:certificate:COMMON_NAME or User:token:CLIENT_ID"
    )]
    TooLong,
    #[error(
        "no certificate has this distinguished name: write it as in RFC 2253, such as User:CN=billing,O=Shop,C=DE, with \
         keywords in upper case, no spaces around commas, and other attributes than CN, OU, O, L, ST, C, STREET, DC and UID \
         as OID=#HEX"
    )]
    Notation,
    #[error(
        "a certificate with a space in its common name cannot authenticate: issue one without spaces"
    )]
    SpaceInCommonName,
    #[error(
        "only a token can have this name, and auth.issuers is not set: the name of a key or a user consists of \
         A-Z a-z 0-9 . _ -, and a certificate is User:CN=NAME,... or User:certificate:NAME"
    )]
    NoIssuer,
    #[error(
        "no key or certificate has this name: write only the name after User:, without its kind"
    )]
    NeedlessKind,
}

/// A denial covers everybody who may be meant. An allowance for an existing key or user is for that one alone.
pub(super) fn rule_principals(
    user: &str,
    is_denial: bool,
    known: &KnownUsers,
) -> Result<Vec<String>, UserError> {
    let name = user.strip_prefix(USER_PREFIX).unwrap_or_default();
    if name.is_empty() {
        return Err(UserError::NotAUser);
    }
    if !is_plain_name(name) {
        check_rule_principal(name)?;
        return Ok(Vec::from_iter(principal_of(user)));
    }
    let is_certificate = kafka_user::resembles_distinguished_name(name);
    if is_certificate {
        check_distinguished_name(name, is_denial)?;
    }
    let mut principals = Vec::new();
    if KeyName::parse(name).is_ok() {
        principals.push(format!("key:{name}"));
    }
    if is_denial || is_certificate {
        principals.push(by_user(PrincipalKind::Certificate, name)?);
    }
    if is_denial || (known.accepts_tokens && !known.keys.contains(name)) {
        principals.push(by_user(PrincipalKind::Token, name)?);
    }
    if principals.is_empty() {
        return Err(UserError::NoIssuer);
    }
    Ok(principals)
}

/// The principal of the ACL to which a rule belongs. `has_sibling` says whether another principal has the same rule.
pub(super) fn listed_user(principal: &str, has_sibling: impl Fn(&str) -> bool) -> String {
    // Without its rule for the key, the ACL would be listed although it does not apply to that key.
    let is_complete =
        |name: &str| KeyName::parse(name).is_err() || has_sibling(&format!("key:{name}"));
    match kafka_user_in(principal) {
        Some(name) if is_plain_name(&name) && is_complete(&name) => format!("{USER_PREFIX}{name}"),
        _ => user_of(principal),
    }
}

/// The one principal that stands for a user, as in quotas: `User:NAME` is an API key. Others are written as in rules, after
/// `User:`.
pub(super) fn principal_of(user: &str) -> Option<String> {
    Some(match user.strip_prefix(USER_PREFIX)? {
        "ANONYMOUS" => "anonymous".to_owned(),
        name if name == "*" || name.contains(':') => name.to_owned(),
        name => format!("key:{name}"),
    })
}

pub(super) fn user_of(principal: &str) -> String {
    let name = match principal {
        "anonymous" => "ANONYMOUS",
        "key:*" | "key:ANONYMOUS" => principal,
        _ => principal.strip_prefix("key:").unwrap_or(principal),
    };
    format!("{USER_PREFIX}{name}")
}

/// Whether this is the name of a user, and not a principal as rules write it.
fn is_plain_name(name: &str) -> bool {
    let has_kind = RULE_PREFIXES.iter().any(|kind| name.starts_with(kind));
    !has_kind && name != "*" && name != "ANONYMOUS"
}

fn kafka_user_in(principal: &str) -> Option<String> {
    let (kind, name) = principal.split_once(':')?;
    kafka_user::from_rule_principal(PrincipalKind::parse(kind)?, name).map(String::from)
}

fn check_rule_principal(principal: &str) -> Result<(), UserError> {
    let is_impossible = match principal.split_once(':') {
        Some(("key", name)) => name != "*" && KeyName::parse(name).is_err(),
        Some(("certificate", name)) => kafka_user::resembles_distinguished_name(name),
        _ => false,
    };
    if is_impossible || kafka_user_in(principal).is_some() {
        return Err(UserError::NeedlessKind);
    }
    Ok(())
}

fn check_distinguished_name(name: &str, is_denial: bool) -> Result<(), UserError> {
    if !kafka_user::is_distinguished_name(name) {
        return Err(UserError::Notation);
    }
    // With several common names, a certificate authenticates with its DNS name.
    let common_names: Vec<_> = kafka_user::common_names(name).collect();
    if !is_denial && matches!(&common_names[..], [only] if only.contains(char::is_whitespace)) {
        return Err(UserError::SpaceInCommonName);
    }
    Ok(())
}

fn by_user(kind: PrincipalKind, name: &str) -> Result<String, UserError> {
    let principal = kafka_user::to_rule_principal(kind, name);
    // All other reasons for an invalid name are escaped.
    if Principal::parse(&principal).is_err() {
        return Err(UserError::TooLong);
    }
    Ok(principal)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_tokens() -> KnownUsers {
        KnownUsers {
            accepts_tokens: true,
            keys: BTreeSet::from(["shop".to_owned()]),
        }
    }

    #[test]
    fn denial_covers_every_method() {
        let principals = rule_principals("User:shop", true, &KnownUsers::default()).unwrap();
        let expected = ["key:shop", "certificate:user=shop", "token:user=shop"];
        assert_eq!(principals, expected);
    }

    #[test]
    fn allowance_reaches_a_token_only_if_no_key_has_the_name() {
        let allowed = |user, known| rule_principals(user, false, &known).unwrap();
        assert_eq!(allowed("User:shop", with_tokens()), ["key:shop"]);
        assert_eq!(allowed("User:pay", KnownUsers::default()), ["key:pay"]);
        assert_eq!(
            allowed("User:pay", with_tokens()),
            ["key:pay", "token:user=pay"]
        );
        assert_eq!(
            allowed("User:CN=pay,O=A B", KnownUsers::default()),
            ["certificate:user=CN=pay,O=A%20B"]
        );
    }

    #[test]
    fn every_rule_is_listed_with_the_user_of_its_acl() {
        for user in [
            "User:*",
            "User:ANONYMOUS",
            "User:pay",
            "User:token:pay",
            "User:certificate:*",
            "User:ann@shop.example",
            "User:system:serviceaccount:shop:pay",
            "User:CN=*.shop,O=100% Shop",
        ] {
            for is_denial in [false, true] {
                for principal in rule_principals(user, is_denial, &with_tokens()).unwrap() {
                    assert_eq!(listed_user(&principal, |_| true), user);
                }
            }
        }
    }

    #[test]
    fn remainder_of_an_acl_is_not_listed_as_the_whole() {
        let listed = listed_user("token:user=pay", |_| false);
        assert_eq!(listed, "User:token:user=pay");
    }

    #[test]
    fn user_that_nobody_can_be_is_refused() {
        let long = format!("User:CN={}", "a".repeat(PRINCIPAL_NAME_BYTES_MAX));
        for (user, error) in [
            ("Group:pay", UserError::NotAUser),
            ("User:", UserError::NotAUser),
            ("User:CN=pay, O=Shop", UserError::Notation),
            ("User:CN=Pay Service", UserError::SpaceInCommonName),
            ("User:ann@shop.example", UserError::NoIssuer),
            ("User:key:CN=pay", UserError::NeedlessKind),
            ("User:certificate:CN=pay", UserError::NeedlessKind),
            (long.as_str(), UserError::TooLong),
        ] {
            let refused = rule_principals(user, false, &KnownUsers::default());
            assert_eq!(refused, Err(error), "{user}");
        }
    }
}
