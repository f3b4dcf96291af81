//! The principals of the rules that an ACL for `User:NAME` becomes.
//!
//! In Kafka, one name covers all methods of authentication. A rule covers one, so an ACL can become several rules.

use flotilla_types::limits::PRINCIPAL_NAME_BYTES_MAX;
use flotilla_types::{KeyName, Principal, PrincipalKind, kafka_user};

const USER_PREFIX: &str = "User:";
/// After `User:`, these begin a principal as rules write it.
const RULE_PREFIXES: [&str; 4] = ["key:", "token:", "certificate:", "scope:"];

/// Why the principal of an ACL cannot be honoured.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UserError {
    #[error("the principal must have the form User:NAME, with one name and no spaces around it")]
    NotAUser,
    #[error("a name cannot have a wildcard: add an ACL for each user, or one for User:*")]
    Wildcard,
    #[error(
        "the name of the user is too long for a rule, which has {PRINCIPAL_NAME_BYTES_MAX} bytes for it: use \
         User:certificate:COMMON_NAME or User:token:CLIENT_ID"
    )]
    TooLong,
    #[error(
        "no certificate has this distinguished name: write it as in RFC 2253, such as User:CN=billing,O=Shop,C=DE, with \
         keywords in upper case, no quotes, no spaces around commas, a backslash before , = + < > # ; in values, and other \
         attributes than CN, OU, O, L, ST, C, STREET, DC and UID as OID=#HEX"
    )]
    Notation,
    #[error(
        "a certificate with a space in its common name cannot authenticate: issue one without spaces, or set auth.kafka_acls=on"
    )]
    SpaceInCommonName,
    #[error(
        "no key or certificate has this name: write only the name after User:, without its kind"
    )]
    NeedlessKind,
}

/// A denial covers everybody who may be meant. An allowance is for one method, which the form of the name selects. Otherwise an
/// issuer of tokens could give the rights of a key to anybody.
pub(super) fn rule_principals(user: &str, is_denial: bool) -> Result<Vec<String>, UserError> {
    let name = user.strip_prefix(USER_PREFIX).unwrap_or_default();
    let has_outer_space = name.trim() != name && !name.ends_with("\\ ");
    if name.is_empty() || has_outer_space || name.contains(USER_PREFIX) {
        return Err(UserError::NotAUser);
    }
    if !is_plain_name(name) {
        check_rule_principal(name)?;
        return Ok(Vec::from_iter(principal_of(user)));
    }
    let is_certificate = kafka_user::resembles_distinguished_name(name.trim_matches(['"', '\'']));
    if is_certificate {
        check_distinguished_name(name, is_denial)?;
    } else if name.contains('*') {
        return Err(UserError::Wildcard);
    }
    let mut principals = Vec::new();
    let is_key = KeyName::parse(name).is_ok();
    if is_key {
        principals.push(format!("key:{name}"));
    }
    if is_denial || is_certificate {
        principals.push(by_user(PrincipalKind::Certificate, name)?);
    }
    if is_denial || !(is_key || is_certificate) {
        principals.push(by_user(PrincipalKind::Token, name)?);
    }
    Ok(principals)
}

/// The principal of the ACL to which a rule belongs. `has_sibling` says whether another principal has the same rule.
pub(super) fn listed_user(
    principal: &str,
    is_denial: bool,
    has_sibling: impl Fn(&str) -> bool,
) -> String {
    if let Some(name) = kafka_user_in(principal) {
        let user = format!("{USER_PREFIX}{name}");
        // An ACL is listed only if all its rules exist. Otherwise it would seem to apply to more callers than it does.
        if let Ok(principals) = rule_principals(&user, is_denial)
            && principals.iter().any(|other| other == principal)
            && principals.iter().all(|other| has_sibling(other))
        {
            return user;
        }
    }
    user_of(principal)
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

/// Whether `User:` is followed by a principal as rules write it.
pub(super) fn has_rule_principal(user: &str) -> bool {
    user.strip_prefix(USER_PREFIX).is_some_and(has_kind)
}

fn has_kind(name: &str) -> bool {
    RULE_PREFIXES.iter().any(|kind| name.starts_with(kind))
}

/// Whether this is the name of a user, and not a principal as rules write it.
fn is_plain_name(name: &str) -> bool {
    !has_kind(name) && name != "*" && name != "ANONYMOUS"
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
    if is_impossible {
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

    #[test]
    fn denial_covers_every_method() {
        let principals = rule_principals("User:shop", true).unwrap();
        let expected = ["key:shop", "certificate:user=shop", "token:user=shop"];
        assert_eq!(principals, expected);
    }

    #[test]
    fn allowance_is_for_the_method_that_its_name_suggests() {
        for (user, principal) in [
            ("User:shop", "key:shop"),
            ("User:ann@shop.example", "token:user=ann@shop.example"),
            ("User:CN=pay,O=A B", "certificate:user=CN=pay,O=A%20B"),
        ] {
            assert_eq!(rule_principals(user, false).unwrap(), [principal]);
        }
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
                for principal in rule_principals(user, is_denial).unwrap() {
                    assert_eq!(listed_user(&principal, is_denial, |_| true), user);
                }
            }
        }
    }

    #[test]
    fn remainder_of_an_acl_is_not_listed_as_the_whole() {
        for (principal, is_denial) in [("token:user=pay", false), ("token:user=ann@shop", true)] {
            let listed = listed_user(principal, is_denial, |other| other == principal);
            assert_eq!(listed, format!("User:{principal}"));
            assert_eq!(rule_principals(&listed, is_denial).unwrap(), [principal]);
        }
    }

    #[test]
    fn user_that_nobody_can_be_is_refused() {
        let long = format!("User:CN={}", "a".repeat(PRINCIPAL_NAME_BYTES_MAX));
        for (user, error) in [
            ("Group:pay", UserError::NotAUser),
            ("User:", UserError::NotAUser),
            ("User: pay", UserError::NotAUser),
            ("User:pay,User:shop", UserError::NotAUser),
            ("User:pay*", UserError::Wildcard),
            ("User:CN=pay, O=Shop", UserError::Notation),
            ("User:\"CN=pay,O=Shop\"", UserError::Notation),
            ("User:CN=Pay Service", UserError::SpaceInCommonName),
            ("User:key:CN=pay", UserError::NeedlessKind),
            ("User:certificate:CN=pay", UserError::NeedlessKind),
            (long.as_str(), UserError::TooLong),
        ] {
            let refused = rule_principals(user, false);
            assert_eq!(refused, Err(error), "{user}");
        }
    }
}
