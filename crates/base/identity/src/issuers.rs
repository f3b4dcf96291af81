//! Verifies tokens of all configured issuers.

use std::sync::Arc;

use flotilla_compute::Share;
use flotilla_types::Timestamp;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::checks::{Checks, finding, is_expired, issuer_of};
use crate::clock::Clock;
use crate::explanation::{Check, Finding};
use crate::fetch::Fetcher;
use crate::issuer::{Issuer, IssuerStatus};
use crate::issuer_config::{IssuerConfig, IssuerConfigError};
use crate::metrics::{self, Accepted};
use crate::refused::{TOKEN_BYTES_MAX, TokenRefused};
use crate::sanitized::{OrMissing, SanitizedText};
use crate::token_cache::{GoodToken, TokenCache, TokenHash};
use crate::unverified_token::UnverifiedToken;
use crate::verified_token::VerifiedToken;

/// Why token verification cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum IssuersError {
    #[error("invalid configuration of the issuer {}: {}", issuer, listed(errors))]
    Config {
        issuer: SanitizedText,
        errors: Vec<IssuerConfigError>,
    },
    #[error("the issuer {issuer} is configured twice")]
    Duplicate { issuer: SanitizedText },
    #[error("cannot create the HTTP client for the issuer {issuer}: {reason}")]
    Client {
        issuer: SanitizedText,
        reason: String,
    },
}

/// Verifies tokens of the configured issuers. Clones are cheap and share their state. When the last one is
/// dropped, the tasks that fetch keys end.
#[derive(Clone)]
pub struct Issuers {
    shared: Arc<Shared>,
}

struct Shared {
    issuers: Vec<Arc<Issuer>>,
    clock: Clock,
    good_tokens: Mutex<TokenCache>,
    _tasks: JoinSet<()>,
}

impl Issuers {
    /// Starts a task for each issuer that fetches its keys until `stop` is cancelled. Does not wait for the
    /// keys, so a node can start while an issuer is unavailable. Must be called within a Tokio runtime.
    ///
    /// # Errors
    ///
    /// An issuer configuration is invalid.
    pub fn start(
        configs: Vec<IssuerConfig>,
        clock: Clock,
        stop: &CancellationToken,
    ) -> Result<Self, IssuersError> {
        metrics::describe();
        let mut issuers: Vec<Arc<Issuer>> = Vec::new();
        let mut fetchers = Vec::new();
        for config in configs {
            let issuer = SanitizedText::new(&config.issuer);
            if let Err(errors) = config.validate() {
                return Err(IssuersError::Config { issuer, errors });
            }
            let is_same = |other: &Arc<Issuer>| other.config.issuer == config.issuer;
            if issuers.iter().any(is_same) {
                return Err(IssuersError::Duplicate { issuer });
            }
            let fetcher = Fetcher::new(&config);
            fetchers.push(fetcher.map_err(|reason| IssuersError::Client { issuer, reason })?);
            issuers.push(Arc::new(Issuer::new(config, Arc::clone(&clock))));
        }
        let mut tasks = JoinSet::new();
        for (issuer, fetcher) in issuers.iter().zip(fetchers) {
            tasks.spawn(Arc::clone(issuer).run(fetcher, stop.clone()));
        }
        let shared = Shared {
            issuers,
            clock,
            good_tokens: Mutex::default(),
            _tasks: tasks,
        };
        Ok(Self {
            shared: Arc::new(shared),
        })
    }

    /// Verifies a token and returns its content. Waits for up to 2 seconds if keys that the token may need are
    /// being fetched. The first time that a token is used, verifying its signature takes a fraction of a
    /// millisecond.
    ///
    /// # Errors
    ///
    /// The first check that failed. [`TokenRefused::is_retryable`] tells whether the issuer is the cause.
    pub async fn verify(&self, token: &str) -> Result<Arc<VerifiedToken>, TokenRefused> {
        let verified = self.remember_or_check(token).await;
        match &verified {
            Ok((_, accepted)) => metrics::count_accepted(*accepted),
            Err(refused) => metrics::count_refused(refused),
        }
        verified.map(|(contents, _)| contents)
    }

    /// Makes all checks of a token that are possible, including those after a failed one, and returns their
    /// results.
    pub async fn explain(&self, text: &str) -> Vec<Finding> {
        let token = match UnverifiedToken::parse(text) {
            Ok(token) => token,
            Err(refused) => return vec![finding(Check::Form, Err(refused))],
        };
        let form = "three parts with JSON in the first two".to_owned();
        let mut findings = vec![finding(Check::Form, Ok(form))];
        let (_, issuer) = match self.issuer_of(&token) {
            Ok(found) => found,
            Err(refused) => {
                findings.push(finding(Check::Issuer, Err(refused)));
                return findings;
            }
        };
        let checks = Checks::new(&issuer.config, &token, self.now());
        findings.extend(checks.findings());
        if let Ok(algorithm) = checks.algorithm() {
            let key_id = token.header("kid");
            let key = match &key_id {
                Ok(key_id) => issuer.keys_for(*key_id, algorithm).await,
                Err(refused) => Err(refused.clone()),
            };
            let seen = OrMissing(&key_id.ok().flatten().map(SanitizedText::new)).to_string();
            findings.push(finding(Check::Key, key.clone().map(|_| seen.clone())));
            if let Ok(fetched) = key {
                let checking = with_signature(text, move |token| {
                    let key = fetched.keys.find(key_id_of(token), algorithm);
                    key.and_then(|key| key.check_signature(token))
                });
                let result = checking.await;
                findings.push(finding(Check::Signature, result.map(|()| seen)));
            }
        }
        findings
    }

    /// The state of each issuer, in the order of the configuration.
    pub fn status(&self) -> Vec<IssuerStatus> {
        let issuers = self.shared.issuers.iter();
        issuers.map(|issuer| issuer.status()).collect()
    }

    async fn remember_or_check(
        &self,
        token: &str,
    ) -> Result<(Arc<VerifiedToken>, Accepted), TokenRefused> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(TokenRefused::TooLarge { bytes: token.len() });
        }
        let hash = TokenHash::of(token);
        if let Some(contents) = self.remembered(hash) {
            return Ok((contents, Accepted::Remembered));
        }
        let unverified = UnverifiedToken::parse(token)?;
        let (issuer_index, issuer) = self.issuer_of(&unverified)?;
        let claimed = Checks::new(&issuer.config, &unverified, self.now()).claimed()?;
        let key_id = unverified.header("kid")?;
        let fetched = issuer.keys_for(key_id, claimed.algorithm).await?;
        let keys = Arc::clone(&fetched.keys);
        let proven = with_signature(token, move |token| claimed.prove(&keys, token));
        let contents = Arc::new(proven.await?);
        let good_token = GoodToken {
            contents: Arc::clone(&contents),
            issuer_index,
            keys_version: fetched.version,
            token_bytes: token.len(),
        };
        self.shared.good_tokens.lock().insert(hash, good_token);
        Ok((contents, Accepted::Checked))
    }

    /// The cached result for a token, if the token is still valid.
    fn remembered(&self, hash: TokenHash) -> Option<Arc<VerifiedToken>> {
        let mut good_tokens = self.shared.good_tokens.lock();
        let found = good_tokens.get(hash)?;
        let issuer = &self.shared.issuers[found.issuer_index];
        let has_same_keys = issuer
            .current()
            .is_ok_and(|fetched| fetched.version == found.keys_version);
        if has_same_keys && !is_expired(found.contents.expires_at, &issuer.config, self.now()) {
            return Some(found.contents);
        }
        good_tokens.remove(hash);
        None
    }

    fn issuer_of(
        &self,
        token: &UnverifiedToken<'_>,
    ) -> Result<(usize, &Arc<Issuer>), TokenRefused> {
        let name = issuer_of(token)?;
        let mut issuers = self.shared.issuers.iter().enumerate();
        let found = issuers.find(|(_, issuer)| issuer.config.issuer == name);
        found.ok_or_else(|| TokenRefused::UnknownIssuer {
            issuer: SanitizedText::new(name),
        })
    }

    fn now(&self) -> Timestamp {
        (self.shared.clock)()
    }
}

/// Runs the check of a signature in the background. It takes up to milliseconds, and anybody can ask for it, so all callers
/// without a known token have one share of the pool.
async fn with_signature<T: Send + 'static>(
    token: &str,
    check: impl FnOnce(&UnverifiedToken<'_>) -> Result<T, TokenRefused> + Send + 'static,
) -> Result<T, TokenRefused> {
    let (token, share) = (token.to_owned(), Share::for_purpose("tokens"));
    let checked = flotilla_compute::run(&share, move || check(&UnverifiedToken::parse(&token)?));
    let problem = "its signature could not be checked";
    checked
        .await
        .unwrap_or(Err(TokenRefused::NotAJwt { problem }))
}

fn key_id_of<'a>(token: &'a UnverifiedToken<'_>) -> Option<&'a str> {
    token.header("kid").ok().flatten()
}

fn listed(errors: &[IssuerConfigError]) -> String {
    let errors: Vec<_> = errors.iter().map(ToString::to_string).collect();
    errors.join("; ")
}
