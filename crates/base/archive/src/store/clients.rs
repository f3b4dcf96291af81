//! The clients of a store. Buckets differ in what they demand of a request, and in what they support.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{ClientConfigKey, ObjectStore, RetryConfig};

use super::credentials::variable;
use super::failure::is_refusal;
use super::location::{Bucket, parse_endpoint};
use crate::{ArchiveCredentials, ArchiveError};

const PAGE_RETRIES_MAX: usize = 2;

pub(super) type Client = Arc<dyn ObjectStore>;

pub(super) struct Clients {
    /// For records. Every object is read back, so a hash of the payload would only cost time.
    pub(super) objects: Client,
    /// For points, listings and deletions. It signs what it sends, because a point is visible before it is read back, and it
    /// repeats single pages of a listing.
    pub(super) control: Client,
    /// `None` for a directory.
    strict: Option<Strict>,
}

/// A client for the requests that a bucket refuses. It signs payloads, as some policies demand, sends the checksums that Object
/// Lock needs, and deletes objects one by one.
struct Strict {
    builder: AmazonS3Builder,
    prefix: Path,
    client: OnceLock<Option<Client>>,
    is_needed: AtomicBool,
}

impl Clients {
    pub(super) fn single(client: Client) -> Self {
        Self {
            objects: Arc::clone(&client),
            control: client,
            strict: None,
        }
    }

    pub(super) fn for_bucket(
        bucket: &Bucket,
        credentials: &ArchiveCredentials,
    ) -> Result<Self, ArchiveError> {
        let builder = configure(bucket, credentials)?;
        let unsigned = builder.clone().with_unsigned_payload(true);
        let strict = builder.clone().with_checksum_algorithm(Checksum::SHA256);
        Ok(Self {
            objects: build(unsigned, &bucket.prefix, 0)?,
            control: build(builder, &bucket.prefix, PAGE_RETRIES_MAX)?,
            strict: Some(Strict {
                builder: strict.with_disable_bulk_delete(true),
                prefix: bucket.prefix.clone(),
                client: OnceLock::new(),
                is_needed: AtomicBool::new(false),
            }),
        })
    }

    pub(super) fn is_bucket(&self) -> bool {
        self.strict.is_some()
    }

    /// It is built when it is first needed.
    pub(super) fn strict(&self) -> Option<&Client> {
        let strict = self.strict.as_ref()?;
        let build = || build(strict.builder.clone(), &strict.prefix, 0).ok();
        strict.client.get_or_init(build).as_ref()
    }

    /// Sends a request with the `usual` client, or with the strict one if only that has succeeded.
    pub(super) async fn send<'a, T, F>(
        &'a self,
        usual: &'a Client,
        request: impl Fn(&'a Client) -> F,
    ) -> object_store::Result<T>
    where
        F: Future<Output = object_store::Result<T>>,
    {
        let Some(Strict { is_needed, .. }) = &self.strict else {
            return request(usual).await;
        };
        if !is_needed.load(Ordering::Relaxed) {
            match request(usual).await {
                Err(error) if is_refusal(&error) => {}
                result => return result,
            }
        }
        let result = request(self.strict().unwrap_or(usual)).await;
        is_needed.store(!result.as_ref().is_err_and(is_refusal), Ordering::Relaxed);
        result
    }
}

fn build(
    builder: AmazonS3Builder,
    prefix: &Path,
    max_retries: usize,
) -> Result<Client, ArchiveError> {
    let retry = RetryConfig {
        max_retries,
        ..RetryConfig::default()
    };
    let built = builder.with_retry(retry).build();
    let built =
        built.map_err(|error| ArchiveError::Invalid(format!("cannot use the bucket: {error}")));
    Ok(Arc::new(PrefixStore::new(built?, prefix.clone())))
}

/// The URL takes precedence over the environment.
fn configure(
    bucket: &Bucket,
    credentials: &ArchiveCredentials,
) -> Result<AmazonS3Builder, ArchiveError> {
    let or_variables = |given: &Option<String>, names: [&str; 2]| {
        given
            .clone()
            .or_else(|| names.into_iter().find_map(variable))
    };
    let mut builder = credentials
        .builder()?
        .with_bucket_name(&bucket.name)
        .with_config(AmazonS3ConfigKey::Client(ClientConfigKey::Timeout), "60s");
    if let Some(region) = or_variables(&bucket.region, ["AWS_REGION", "AWS_DEFAULT_REGION"]) {
        builder = builder.with_region(region);
    }
    let endpoint = or_variables(
        &bucket.endpoint,
        ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"],
    );
    if let Some(endpoint) = endpoint {
        let mut endpoint = parse_endpoint(&endpoint)?;
        if bucket.is_virtual_hosted {
            endpoint = endpoint.replacen("://", &format!("://{}.", bucket.name), 1);
        }
        builder = builder
            .with_allow_http(endpoint.starts_with("http://"))
            .with_config(AmazonS3ConfigKey::S3Endpoint, endpoint);
    }
    if bucket.is_virtual_hosted {
        builder = builder.with_virtual_hosted_style_request(true);
    }
    if let Some(key) = &bucket.kms_key {
        builder = builder.with_sse_kms_encryption(key);
    }
    Ok(builder)
}
