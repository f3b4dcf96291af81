//! The content of a verified token.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::Timestamp;

use crate::issuer_config::IssuerConfig;
use crate::refused::TokenRefused;
use crate::unverified_token::{UnverifiedToken, missing, wrong_type};

/// Maximum number of claims that are kept for access rules.
const CLAIMS_MAX: usize = 32;
/// Maximum length of a claim that is kept for access rules, and of a principal's name, in bytes.
const CLAIM_BYTES_MAX: usize = 256;
/// Default claims for the name of the principal, in order of preference.
const CLIENT_CLAIMS: [&str; 2] = ["client_id", "azp"];
/// The same claim in version 1.0 tokens that Entra ID issues to an application itself.
const APPLICATION_CLAIM: &str = "appid";
/// Used if there is no client claim.
const SUBJECT_CLAIM: &str = "sub";
/// Claims that contain scopes. The values of all of them are combined.
pub(crate) const SCOPE_CLAIMS: [&str; 3] = ["scope", "scp", "permissions"];
/// The claim in which Entra ID lists the permissions of an application itself. Such a token has no scopes.
const ROLES_CLAIM: &str = "roles";

/// The identity of a caller, as confirmed by a trusted issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedToken {
    pub issuer: String,
    /// The name of the caller: 1 to 256 bytes without control characters. Different issuers may use the same
    /// name for different callers. Access rules for several issuers must therefore also check the issuer.
    pub principal: String,
    pub subject: Option<String>,
    /// From `client_id`, else `azp`, else the `appid` of a token that was issued to an application itself.
    pub client_id: Option<String>,
    /// From `scope`, `scp` and `permissions` combined, and from `roles` if neither of the first two exists.
    /// Strings are split at spaces.
    pub scopes: BTreeSet<String>,
    /// The top-level claims that are strings, sorted by name: the first 32, with at most 256 bytes each. Longer
    /// ones are omitted, because a truncated value could equal a different value.
    pub claims: BTreeMap<String, String>,
    /// When the token expires. It is accepted slightly longer, by the leeway of the issuer's configuration.
    pub expires_at: Timestamp,
}

impl VerifiedToken {
    pub fn has_scope(&self, scope: &str) -> bool {
        self.scopes.contains(scope)
    }

    /// Reads the content. The caller must verify the signature.
    pub(crate) fn read(
        config: &IssuerConfig,
        token: &UnverifiedToken<'_>,
    ) -> Result<Self, TokenRefused> {
        let client_id = match token.text("client_id")? {
            Some(client_id) => Some(client_id),
            None => token.text("azp")?.or_else(|| application(token)),
        };
        Ok(Self {
            issuer: config.issuer.clone(),
            principal: principal(config, token)?.to_owned(),
            subject: token.text("sub")?.map(str::to_owned),
            client_id: client_id.map(str::to_owned),
            scopes: scopes(token)?,
            claims: kept_claims(token),
            expires_at: token.time("exp")?.ok_or_else(|| missing("exp"))?,
        })
    }
}

/// Checks all claims that identify the caller, even those that do not determine the name.
pub(crate) fn check_caller(
    config: &IssuerConfig,
    token: &UnverifiedToken<'_>,
) -> Result<(), TokenRefused> {
    for claim in CLIENT_CLAIMS {
        token.text(claim)?;
    }
    token.text(SUBJECT_CLAIM)?;
    principal(config, token).map(drop)
}

pub(crate) fn principal<'a>(
    config: &IssuerConfig,
    token: &'a UnverifiedToken<'_>,
) -> Result<&'a str, TokenRefused> {
    if let Some(claim) = &config.principal_claim {
        let name = token.text(claim)?.ok_or_else(|| missing(claim))?;
        return check_name(claim, name);
    }
    for claim in CLIENT_CLAIMS {
        if let Some(name) = token.text(claim)? {
            return check_name(claim, name);
        }
    }
    if let Some(name) = application(token) {
        return check_name(APPLICATION_CLAIM, name);
    }
    let subject = token.text(SUBJECT_CLAIM)?;
    check_name(
        SUBJECT_CLAIM,
        subject.ok_or_else(|| missing(SUBJECT_CLAIM))?,
    )
}

/// The application, if the token was issued to the application itself and not on behalf of a user.
fn application<'a>(token: &'a UnverifiedToken<'_>) -> Option<&'a str> {
    let application = token.text(APPLICATION_CLAIM).ok()?;
    application.filter(|_| !has_scopes(token))
}

fn has_scopes(token: &UnverifiedToken<'_>) -> bool {
    token.has_claim("scope") || token.has_claim("scp")
}

fn check_name<'a>(claim: &str, name: &'a str) -> Result<&'a str, TokenRefused> {
    if (1..=CLAIM_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control) {
        return Ok(name);
    }
    let expected = "a name of 1 to 256 bytes without control characters";
    Err(wrong_type(claim, expected))
}

pub(crate) fn scopes(token: &UnverifiedToken<'_>) -> Result<BTreeSet<String>, TokenRefused> {
    let mut scopes = BTreeSet::new();
    for claim in SCOPE_CLAIMS {
        let texts = token.texts(claim)?.unwrap_or_default();
        let names = texts.into_iter().flat_map(|text| text.split(' '));
        scopes.extend(names.filter(|name| !name.is_empty()).map(str::to_owned));
    }
    if !has_scopes(token) {
        // Other issuers may use this claim differently, so it need not be a list of names.
        let roles = token.texts(ROLES_CLAIM).ok().flatten().unwrap_or_default();
        scopes.extend(roles.into_iter().map(str::to_owned));
    }
    Ok(scopes)
}

fn kept_claims(token: &UnverifiedToken<'_>) -> BTreeMap<String, String> {
    token
        .all_texts()
        .filter(|(name, value)| name.len() <= CLAIM_BYTES_MAX && value.len() <= CLAIM_BYTES_MAX)
        .take(CLAIMS_MAX)
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}
