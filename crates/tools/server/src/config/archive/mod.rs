//! The section `archive`.

use std::time::Duration;

use flotilla_broker::{
    ArchiveConfig, ArchiveCredentials, ArchiveError, ArchiveLocation, ArchiveStore,
};

use super::checked::Checked;
use super::error::ConfigError;
use super::kind::is_off;
use super::resolved::duration;
use super::settings::{
    ARCHIVE_CREDENTIALS, ARCHIVE_INTERVAL_MS, ARCHIVE_RETENTION_MS, ARCHIVE_STANDBY, ARCHIVE_URL,
};

#[derive(Clone, Debug)]
pub(crate) struct ArchiveSettings {
    location: Option<ArchiveLocation>,
    credentials: ArchiveCredentials,
    interval: Duration,
    retention: Duration,
    is_standby: bool,
}

impl ArchiveSettings {
    /// Reads the credentials. This is a separate step, so that `--print-config` works without them. Returns `None`
    /// if the archive is off.
    pub(crate) fn open(&self) -> Result<Option<ArchiveConfig>, ArchiveError> {
        let Some(location) = &self.location else {
            return Ok(None);
        };
        Ok(Some(ArchiveConfig {
            store: ArchiveStore::open(location, &self.credentials)?,
            interval: self.interval,
            retention: self.retention,
            is_standby: self.is_standby,
        }))
    }

    pub(super) fn resolve(checked: &Checked) -> Result<Self, ConfigError> {
        let invalid = |key| move |source| ConfigError::Archive { key, source };
        let url = checked.get(&ARCHIVE_URL);
        let location = (!is_off(&url)).then(|| ArchiveLocation::parse(&url));
        let credentials = ArchiveCredentials::parse(&checked.get(&ARCHIVE_CREDENTIALS));
        let is_standby = checked.get(&ARCHIVE_STANDBY);
        if is_standby && location.is_none() {
            let problem = "a standby needs the archive of its primary: set archive.url";
            return Err(invalid(ARCHIVE_STANDBY.key)(ArchiveError::Invalid(
                problem.to_owned(),
            )));
        }
        Ok(Self {
            is_standby,
            location: location.transpose().map_err(invalid(ARCHIVE_URL.key))?,
            credentials: credentials.map_err(invalid(ARCHIVE_CREDENTIALS.key))?,
            interval: duration(checked, &ARCHIVE_INTERVAL_MS),
            retention: duration(checked, &ARCHIVE_RETENTION_MS),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Origin, Value, Written};

    fn resolve(settings: &[(&str, &str)]) -> Result<ArchiveSettings, ConfigError> {
        let mut written = Written::default();
        for &(key, value) in settings {
            written.set(key, Value::Text(value.to_owned()), Origin::Flag("set"))?;
        }
        ArchiveSettings::resolve(&Checked::check(written)?)
    }

    #[test]
    fn archive_is_off_by_default() {
        assert!(resolve(&[]).unwrap().open().unwrap().is_none());
    }

    #[test]
    fn credentials_are_not_read_before_the_archive_is_opened() {
        let directory = tempfile::tempdir().unwrap();
        let missing = format!("file:{}/missing", directory.path().display());
        let url = "s3://bucket/shop?endpoint=http://127.0.0.1:1";
        let settings = resolve(&[("archive.url", url), ("archive.credentials", &missing)]);
        assert!(settings.unwrap().open().is_err());
    }

    #[test]
    fn invalid_values_are_refused_by_key() {
        for (key, value) in [
            ("archive.url", "ftp://bucket"),
            ("archive.credentials", "guess"),
            ("archive.standby", "on"),
            ("archive.interval_ms", "99"),
            ("archive.retention_ms", "999"),
        ] {
            let error = resolve(&[(key, value)]).unwrap_err().to_string();
            assert!(error.starts_with(key), "{error}");
        }
    }
}
