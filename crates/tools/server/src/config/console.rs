//! The section `console`.

use flotilla_http::{ConsoleConfig, ConsoleOidc};

use super::checked::Checked;
use super::settings;

pub(super) const CLIENT_ID: &str = "flotilla-console";
pub(super) const SCOPE: &str = "openid";

pub(super) fn resolve(checked: &Checked) -> ConsoleConfig {
    ConsoleConfig {
        has_authentication: checked.get(&settings::AUTH_ENABLED),
        oidc: oidc(checked),
    }
}

fn oidc(checked: &Checked) -> Option<ConsoleOidc> {
    Some(ConsoleOidc {
        issuer: checked.get(&settings::CONSOLE_OIDC_ISSUER)?,
        client_id: checked.get(&settings::CONSOLE_OIDC_CLIENT_ID),
        scope: checked.get(&settings::CONSOLE_OIDC_SCOPE),
    })
}

/// Without an issuer, the default is in effect.
pub(super) fn client_id(console: &ConsoleConfig) -> &str {
    console
        .oidc
        .as_ref()
        .map_or(CLIENT_ID, |oidc| &oidc.client_id)
}

/// Without an issuer, the default is in effect.
pub(super) fn scope(console: &ConsoleConfig) -> &str {
    console.oidc.as_ref().map_or(SCOPE, |oidc| &oidc.scope)
}
