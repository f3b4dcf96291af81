//! Keeps the access token of a subscription, and renews it before it expires.

use std::time::Duration;

use flotilla_net::OutboundClient;
use flotilla_worker::spawn_child;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::secret::Secret;
use super::token_request::{Token, TokenError, TokenSource};

/// `None` until the issuer has responded.
type Outcome = Option<Result<Token, TokenError>>;

/// The token of one subscription.
#[derive(Debug, Default)]
pub(super) struct AccessTokens {
    latest: Mutex<Option<Fetch>>,
}

/// One request to the issuer. All attempts that wait share its outcome. It is a task, so that an issuer that takes longer than
/// an attempt still serves the next one.
#[derive(Debug)]
struct Fetch {
    source: TokenSource,
    outcome: watch::Receiver<Outcome>,
    _task: AbortOnDropHandle<()>,
}

impl AccessTokens {
    pub(super) async fn get(
        &self,
        client: &OutboundClient,
        source: &TokenSource,
        time_limit: Duration,
    ) -> Result<Secret, TokenError> {
        let mut outcome = self.current(client, source);
        let waiting = async { outcome.wait_for(Option::is_some).await.ok()?.clone() };
        match timeout(time_limit, waiting).await {
            Ok(Some(outcome)) => outcome.map(|token| token.secret),
            Ok(None) => Err(source.error("the settings have changed meanwhile")),
            Err(_) => Err(source.error(format!("no answer within {} ms", time_limit.as_millis()))),
        }
    }

    /// The endpoint has refused the token, so the next attempt gets another one.
    pub(super) fn discard(&self, refused: &Secret) {
        self.latest.lock().take_if(
            |fetch| matches!(&*fetch.outcome.borrow(), Some(Ok(token)) if token.secret == *refused),
        );
    }

    /// Starts a request, unless one is running or its token is still fresh.
    fn current(&self, client: &OutboundClient, source: &TokenSource) -> watch::Receiver<Outcome> {
        let mut latest = self.latest.lock();
        if let Some(fetch) = &*latest
            && fetch.source == *source
            && fetch.is_usable()
        {
            return fetch.outcome.clone();
        }
        let (sender, outcome) = watch::channel(None);
        let (client, asked) = (client.clone(), source.clone());
        let task = spawn_child(async move {
            sender.send_replace(Some(asked.fetch(&client).await));
        });
        *latest = Some(Fetch {
            source: source.clone(),
            outcome: outcome.clone(),
            _task: task,
        });
        outcome
    }
}

impl Fetch {
    fn is_usable(&self) -> bool {
        match &*self.outcome.borrow() {
            None => true,
            Some(Ok(token)) => Instant::now() < token.renew_at,
            Some(Err(_)) => false,
        }
    }
}
