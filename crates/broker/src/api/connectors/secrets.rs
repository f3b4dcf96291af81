//! Encrypts the secrets in the properties of connectors.

use flotilla_cdc_config::{HIDDEN, Properties, holds_secret};
use flotilla_protocol::ApiError;
use flotilla_secrets::{SecretKeys, connector_place};
use flotilla_types::{ErrorCode, WorkName};

/// Encrypts the secrets. Those that are hidden or unchanged stay as they are in `present`.
pub(crate) fn seal(
    keys: Option<&SecretKeys>,
    name: &WorkName,
    properties: Properties,
    present: &Properties,
) -> Result<Properties, ApiError> {
    let sealed = properties.into_iter().map(|(key, value)| {
        if !holds_secret(&key, &value) {
            return Ok((key, value));
        }
        let known = present.get(&key);
        if let Some(known) = known.filter(|known| value == HIDDEN || value == **known) {
            return Ok((key, known.clone()));
        }
        if value == HIDDEN {
            let message =
                format!("{key} is {HIDDEN}, which stands for a stored secret: write the secret itself");
            return Err(ApiError::new(ErrorCode::ConfigInvalid, message));
        }
        let keys = keys.ok_or_else(|| {
            let message = format!(
                "{key} cannot be stored, because the nodes have no key to encrypt it: set secrets.key_file on all \
                 nodes, or refer to the secret with ${{file:NAME}} or ${{env:FLOTILLA_SECRET_NAME}}"
            );
            ApiError::new(ErrorCode::ConfigInvalid, message)
        })?;
        let place = connector_place(name.as_str(), &key);
        let sealed = keys.seal_again(&place, &value, known.map(String::as_str));
        Ok((key, sealed))
    });
    sealed.collect()
}
