//! The source of the credentials for a bucket. A metadata service of a cloud is asked only if the source says so.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flotilla_encoding::read_text;
use object_store::aws::{AmazonS3Builder, AwsCredential, AwsCredentialProvider};
use object_store::{CredentialProvider, StaticCredentialProvider};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::ArchiveError;

const REREAD_INTERVAL: Duration = Duration::from_secs(2);
const NAMES: [&str; 3] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ArchiveCredentials {
    #[default]
    Environment,
    /// Lines of `NAME=VALUE`, with the names of the environment variables in any case.
    File(PathBuf),
    /// The role of the instance or the pod.
    Platform,
    /// Requests are not signed.
    None,
}

impl ArchiveCredentials {
    pub fn parse(text: &str) -> Result<Self, ArchiveError> {
        match (text, text.strip_prefix("file:")) {
            ("environment", _) => Ok(Self::Environment),
            ("platform", _) => Ok(Self::Platform),
            ("none", _) => Ok(Self::None),
            (_, Some(path)) if !path.is_empty() => Ok(Self::File(path.into())),
            _ => Err(ArchiveError::Invalid(
                "expected environment, file:PATH, platform or none".to_owned(),
            )),
        }
    }

    pub(crate) fn builder(&self) -> Result<AmazonS3Builder, ArchiveError> {
        let provider: AwsCredentialProvider = match self {
            Self::Platform => return Ok(AmazonS3Builder::from_env()),
            Self::None => return Ok(AmazonS3Builder::new().with_skip_signature(true)),
            Self::Environment => {
                let credential = credential(NAMES.map(variable), "the environment")?;
                Arc::new(StaticCredentialProvider::new(credential))
            }
            Self::File(path) => Arc::new(CredentialsFile {
                last: Mutex::new((Instant::now(), CredentialsFile::read(path)?)),
                path: path.clone(),
            }),
        };
        Ok(AmazonS3Builder::new().with_credentials(provider))
    }
}

/// Follows a file whose credentials are rotated.
#[derive(Debug)]
struct CredentialsFile {
    path: PathBuf,
    /// When the file was last read, and its last valid content.
    last: Mutex<(Instant, Arc<AwsCredential>)>,
}

impl CredentialsFile {
    fn read(path: &Path) -> Result<Arc<AwsCredential>, ArchiveError> {
        credential(read_file(path)?, &path.display().to_string()).map(Arc::new)
    }
}

#[async_trait::async_trait]
impl CredentialProvider for CredentialsFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let (read_at, known) = self.last.lock().clone();
        if read_at.elapsed() < REREAD_INTERVAL {
            return Ok(known);
        }
        let path = self.path.clone();
        let read = tokio::task::spawn_blocking(move || Self::read(&path)).await;
        // The file may be half written. If it stays invalid, the store reports when the known credentials expire.
        let current = read.ok().and_then(Result::ok).unwrap_or(known);
        *self.last.lock() = (Instant::now(), Arc::clone(&current));
        Ok(current)
    }
}

fn credential(values: [Option<String>; 3], source: &str) -> Result<AwsCredential, ArchiveError> {
    let is_valid = |value: &String| value.chars().all(|c| c.is_ascii_graphic());
    let [Some(key_id), Some(secret_key), token] = values.map(|value| value.filter(is_valid)) else {
        return Err(ArchiveError::Invalid(format!(
            "{source} has no valid {} and {}: set both, or name another source of credentials",
            NAMES[0], NAMES[1]
        )));
    };
    Ok(AwsCredential {
        key_id,
        secret_key,
        token,
    })
}

pub(crate) fn variable(name: &str) -> Option<String> {
    let value = std::env::var(name).ok()?;
    Some(value.trim().to_owned()).filter(|value| !value.is_empty())
}

fn read_file(path: &Path) -> Result<[Option<String>; 3], ArchiveError> {
    let invalid = |reason: &str| {
        ArchiveError::Invalid(format!(
            "cannot read credentials from {}: {reason}",
            path.display()
        ))
    };
    let bytes = std::fs::read(path).map_err(|error| invalid(&error.to_string()))?;
    let text = read_text(&bytes).map_err(|_| invalid("it is not text"))?;
    let mut values = BTreeMap::new();
    for (name, value) in text.lines().filter_map(|line| line.split_once('=')) {
        let name = name
            .trim()
            .trim_start_matches("export ")
            .to_ascii_uppercase();
        let value = value.trim().trim_matches(['"', '\'']).to_owned();
        if NAMES.contains(&name.as_str())
            && !value.is_empty()
            && values.insert(name, value).is_some()
        {
            return Err(invalid("it has several profiles; keep one"));
        }
    }
    Ok(NAMES.map(|name| values.remove(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn rotated_credentials_are_used_and_a_half_written_file_is_not() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = |id| format!("AWS_ACCESS_KEY_ID={id}\nAWS_SECRET_ACCESS_KEY=secret");
        std::fs::write(&file, text("first")).unwrap();
        let provider = CredentialsFile {
            last: Mutex::new((Instant::now(), CredentialsFile::read(file.path()).unwrap())),
            path: file.path().into(),
        };
        for (text, id) in [(String::new(), "first"), (text("second"), "second")] {
            std::fs::write(&file, text).unwrap();
            tokio::time::advance(REREAD_INTERVAL).await;
            assert_eq!(provider.get_credential().await.unwrap().key_id, id);
        }
    }

    #[test]
    fn files_are_read_as_people_save_them() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for text in [
            "\u{feff}[default]\r\naws_access_key_id = id\r\naws_secret_access_key = a=b \r\n",
            "# AWS_ACCESS_KEY_ID=old\nexport AWS_ACCESS_KEY_ID=\"id\"\nAWS_SECRET_ACCESS_KEY='a=b'",
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(
                read_file(file.path()),
                Ok([Some("id".into()), Some("a=b".into()), None])
            );
        }
        std::fs::write(&file, "").unwrap();
        assert!(
            ArchiveCredentials::File(file.path().into())
                .builder()
                .is_err()
        );
    }
}
