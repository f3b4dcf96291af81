//! Slows down the fetch responses of a principal that exceeds its quota.
//!
//! A response is read first, and then waits for its turn, so all streams of a principal advance alike. Meanwhile the client
//! gets empty responses, because it takes a silent stream for a broken one.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::{ApiError, Pieces, v1};
use flotilla_quota::{Account, MaxDelay, Rate, Reservation};
use futures::StreamExt;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::api::records::fetch::FetchResponses;
use crate::api::records::fetch_request::FetchOptions;
use crate::core::node::shutting_down;
use crate::core::usage::Payer;

/// A response has about this part of what the quota allows in a second. So a waiting stream holds little memory.
const RESPONSES_PER_SECOND: u64 = 4;
const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(500);
/// Clients give a fetch of a few records 2 s, of which it can wait 1 s for new records.
const PAGE_WAIT_MAX: Duration = Duration::from_millis(500);

pub(crate) struct PacedFetch {
    account: Arc<Account>,
    max_delay: MaxDelay,
    keepalive_interval: Duration,
    /// The client waits for the end of the stream, so the stream ends with fewer records instead of taking long.
    is_page: bool,
    has_records: bool,
    was_delayed: bool,
    waiting: Option<(v1::FetchResponse, Reservation)>,
}

impl PacedFetch {
    /// Reduces the size of the responses in `options`. Fails if the client would have to wait too long.
    pub(crate) fn new(payer: &Payer, options: &mut FetchOptions) -> Result<Self, ApiError> {
        let account = Arc::clone(&payer.account);
        if let Some(limit) = account.limit(Rate::Read) {
            let share = usize::try_from(limit.div_ceil(RESPONSES_PER_SECOND));
            options.bytes_max = options.bytes_max.min(share.unwrap_or(usize::MAX));
        }
        let is_page = !options.follow && options.records_max.is_some();
        let max_delay = MaxDelay::at_most(match is_page {
            true => payer.wait_max.min(PAGE_WAIT_MAX),
            false => Duration::MAX,
        });
        account.refuse_backlog(Rate::Read, max_delay.queue)?;
        Ok(Self {
            account,
            max_delay,
            keepalive_interval: match options.follow {
                true => options.wait.min(KEEPALIVE_INTERVAL),
                false => KEEPALIVE_INTERVAL,
            },
            is_page,
            has_records: false,
            was_delayed: false,
            waiting: None,
        })
    }

    pub(crate) fn apply(
        self,
        responses: FetchResponses,
        stop: CancellationToken,
    ) -> FetchResponses {
        let next = |state: Option<(Self, FetchResponses, CancellationToken)>| async move {
            let (mut paced, mut responses, stop) = state?;
            let response = paced.next(&mut responses, &stop).await.transpose()?;
            let state = response.is_ok().then_some((paced, responses, stop));
            Some((response, state))
        };
        Box::pin(futures::stream::unfold(Some((self, responses, stop)), next))
    }

    async fn next(
        &mut self,
        responses: &mut FetchResponses,
        stop: &CancellationToken,
    ) -> Result<Option<v1::FetchResponse>, Status> {
        let (response, turn) = match self.waiting.take() {
            Some(waiting) => waiting,
            None if self.is_page && self.was_delayed => return Ok(None),
            None => {
                let response = responses.next().await.transpose()?;
                let bytes = response.as_ref().map_or(0, |one| one.batches.len() as u64);
                let response = match response {
                    Some(response) if bytes > 0 => response,
                    other => return Ok(other),
                };
                match self.account.reserve(Rate::Read, bytes, self.max_delay) {
                    Ok(turn) => (response, turn),
                    Err(_) if self.has_records => return Ok(None),
                    Err(error) => return Err(error.into()),
                }
            }
        };
        let ready_at = turn.ready_at();
        self.was_delayed |= ready_at.is_some();
        if !self.is_page && ready_at.is_some_and(|at| at > Instant::now() + self.keepalive_interval)
        {
            let slept = stop
                .run_until_cancelled(sleep(self.keepalive_interval))
                .await;
            slept.ok_or_else(shutting_down)?;
            let keepalive = v1::FetchResponse {
                next_offset: response.start_offset,
                batches: Pieces::new(),
                records: Vec::new(),
                ..response
            };
            self.waiting = Some((response, turn));
            return Ok(Some(keepalive));
        }
        turn.wait().await;
        self.has_records = true;
        Ok(Some(response))
    }
}
