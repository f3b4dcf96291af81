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

/// The value of a key of this section.
pub(super) fn to_toml(oidc: Option<&ConsoleOidc>, name: &str) -> Option<toml::Value> {
    let value = match name {
        "oidc_issuer" => oidc.map_or("off", |oidc| &oidc.issuer),
        "oidc_client_id" => oidc.map_or(CLIENT_ID, |oidc| &oidc.client_id),
        "oidc_scope" => oidc.map_or(SCOPE, |oidc| &oidc.scope),
        _ => return None,
    };
    Some(value.into())
}
