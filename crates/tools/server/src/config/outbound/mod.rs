//! The proxy in the section `outbound`.

use std::fs;
use std::path::PathBuf;

use flotilla_encoding::read_text;
use flotilla_net::{OutboundProxy, ProxyAddress, ProxyExceptions, ProxyLogin};

use super::checked::Checked;
use super::error::ConfigError;
use super::settings;

/// `None` if requests are sent directly.
pub(super) fn proxy(checked: &Checked) -> Result<Option<OutboundProxy>, ConfigError> {
    let login_file = checked.get(&settings::OUTBOUND_PROXY_LOGIN_FILE);
    let resolves_names = checked.get(&settings::OUTBOUND_PROXY_RESOLVES);
    let exceptions = checked.get(&settings::OUTBOUND_NO_PROXY);
    let exceptions = Some(exceptions).filter(|text| !text.eq_ignore_ascii_case("off"));
    let Some(url) = checked.get(&settings::OUTBOUND_PROXY) else {
        if login_file.is_some() || resolves_names || exceptions.is_some() {
            let detail =
                "is off, but other settings of the proxy are given: set it, or remove them";
            return Err(unfit("outbound.proxy", detail));
        }
        return Ok(None);
    };
    let address = ProxyAddress::parse(&url)
        .ok_or_else(|| unfit("outbound.proxy", "must have the form http://HOST:PORT"))?;
    let exceptions = ProxyExceptions::parse(&exceptions.unwrap_or_default()).ok_or_else(|| {
        let detail =
            "must list domains, addresses and ranges without ports, as in example.com,10.0.0.0/8";
        unfit("outbound.no_proxy", detail)
    })?;
    Ok(Some(OutboundProxy {
        address,
        login: login_file.map(read_login).transpose()?,
        exceptions,
        resolves_names,
    }))
}

fn read_login(file: PathBuf) -> Result<ProxyLogin, ConfigError> {
    let bytes = fs::read(&file).map_err(|source| ConfigError::Read { file, source })?;
    let login = read_text(&bytes)
        .ok()
        .and_then(|text| ProxyLogin::parse(&text));
    login.ok_or_else(|| {
        let detail = "must name a file with one line, USER:PASSWORD";
        unfit("outbound.proxy_login_file", detail)
    })
}

fn unfit(key: &'static str, detail: &str) -> ConfigError {
    let detail = detail.to_owned();
    ConfigError::Unfit { key, detail }
}
