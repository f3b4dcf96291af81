//! Chooses one of the servers of a source.
//!
//! All addresses are tried at the same time, so a host that is down delays nothing after a failover.

use std::cmp::Reverse;
use std::time::Duration;

use flotilla_net::OutboundError;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, timeout, timeout_at};

use super::{Connection, Purpose};
use crate::server::Endpoint;
use crate::{Host, PostgresError, Server, Source, quote_literal};

/// How long other servers may take after one has responded that will do.
const OTHERS_TIMEOUT: Duration = Duration::from_millis(500);
/// Number of addresses of one host that are tried.
const ADDRESSES_MAX: usize = 8;

struct Candidate {
    connection: Connection,
    server: Server,
    rank: Rank,
}

/// The greatest is chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Only this server can continue the stream.
    has_slot: bool,
    is_preferred: bool,
    /// Of a primary. One that was replaced and still runs has a lower one.
    timeline: u32,
    is_writable: bool,
    position: Reverse<usize>,
}

/// Connects to the server that the source is pinned to, or to the best one.
pub(crate) async fn connect(
    source: &Source,
    purpose: Purpose,
) -> Result<(Connection, Server), PostgresError> {
    let (connection, server) = match source.pinned_server() {
        Some(pinned) => Connection::open(source, &pinned.endpoint, purpose).await?,
        None => Box::pin(choose(source, purpose)).await?,
    };
    source.pin_to(&server)?;
    Ok((connection, server))
}

async fn choose(source: &Source, purpose: Purpose) -> Result<(Connection, Server), PostgresError> {
    let (endpoints, mut failures) = look_up(source).await?;
    let has_choice = endpoints.len() > 1;
    let attempts = endpoints.into_iter().enumerate();
    let mut attempts: FuturesUnordered<_> = attempts
        .map(|(position, endpoint)| async move {
            let opened = Connection::open(source, &endpoint, purpose).await;
            let candidate = match opened {
                Ok((connection, server)) if has_choice => {
                    Candidate::ranked(connection, server, source, position).await
                }
                opened => opened.map(|(connection, server)| Candidate {
                    connection,
                    server,
                    rank: Rank::default(),
                }),
            };
            (endpoint.host, candidate)
        })
        .collect();
    let mut best: Option<Candidate> = None;
    let mut deadline = Instant::now() + 2 * source.connect_limit;
    while let Ok(Some((host, candidate))) = timeout_at(deadline, attempts.next()).await {
        match candidate.and_then(|candidate| candidate.checked(source)) {
            Ok(candidate) => {
                if candidate.will_do(source) {
                    deadline = deadline.min(Instant::now() + OTHERS_TIMEOUT);
                }
                if best.as_ref().is_none_or(|best| candidate.rank > best.rank) {
                    best = Some(candidate);
                }
            }
            Err(error) => failures.push((host, error)),
        }
    }
    match best {
        Some(best) => Ok((best.connection, best.server)),
        None => Err(summary(source, failures)),
    }
}

/// The permitted addresses of all hosts, and the hosts without an address. Fails if a host is not permitted: otherwise
/// that would show only at a failover.
async fn look_up(
    source: &Source,
) -> Result<(Vec<Endpoint>, Vec<(Host, PostgresError)>), PostgresError> {
    let lookups = source.hosts.iter().map(|host| {
        let lookup = source.outbound.addresses_of_host(&host.name);
        timeout(source.connect_limit, lookup)
    });
    let (mut endpoints, mut failures) = (Vec::new(), Vec::new());
    for (host, found) in source.hosts.iter().zip(join_all(lookups).await) {
        let timed_out = |_| OutboundError::Unresolved {
            host: host.name.clone(),
            reason: "the lookup timed out".to_owned(),
        };
        match found.map_err(timed_out).and_then(|found| found) {
            Ok(addresses) => {
                let addresses = addresses.into_iter().take(ADDRESSES_MAX);
                endpoints.extend(addresses.map(|address| Endpoint {
                    host: host.clone(),
                    address,
                }));
            }
            Err(error @ OutboundError::Refused { .. }) => return Err(error.into()),
            Err(error) => failures.push((host.clone(), error.into())),
        }
    }
    Ok((endpoints, failures))
}

/// One error for all hosts. It does not depend on which of them has responded first.
fn summary(source: &Source, mut failures: Vec<(Host, PostgresError)>) -> PostgresError {
    // Of the addresses of a host, one with a server says more.
    failures.sort_by_cached_key(|(host, error)| {
        let position = source.hosts.iter().position(|known| known == host);
        let is_unreachable = matches!(error, PostgresError::Unreachable(_));
        (position, is_unreachable, error.to_string())
    });
    failures.dedup_by(|(one, _), (other, _)| one == other);
    let first_state = failures.first().and_then(|(_, error)| error.state());
    let is_alike =
        |(_, error): &(Host, PostgresError)| !error.is_transient() && error.state() == first_state;
    if failures.len() == 1 || (!failures.is_empty() && failures.iter().all(is_alike)) {
        return failures.swap_remove(0).1;
    }
    let reasons = failures.into_iter().map(|(host, error)| match error {
        PostgresError::NoServer(reasons) => reasons.concat(),
        error => format!("{host}: {error}"),
    });
    PostgresError::NoServer(reasons.collect())
}

impl Candidate {
    async fn ranked(
        mut connection: Connection,
        server: Server,
        source: &Source,
        position: usize,
    ) -> Result<Self, PostgresError> {
        // A slot that a standby synchronises cannot be read before the promotion.
        let query = format!(
            "SELECT EXISTS (SELECT FROM pg_catalog.pg_replication_slots s WHERE slot_name = {} \
             AND NOT (pg_is_in_recovery() AND to_jsonb(s) @> '{{\"synced\": true}}')), \
             CASE WHEN NOT pg_is_in_recovery() THEN left(pg_walfile_name(pg_current_wal_lsn()), 8) END",
            quote_literal(source.slot.as_deref().unwrap_or_default())
        );
        let row = match connection.rows(&query).await {
            // Hosted services may withhold these functions.
            Err(error) if error.state().is_some() && !error.is_transient() => None,
            rows => rows?.pop(),
        };
        let row = row.unwrap_or_default();
        let rank = Rank {
            has_slot: row.is_true(0),
            is_preferred: source.target.prefers(&server),
            timeline: u32::from_str_radix(row.text(1), 16).unwrap_or_default(),
            is_writable: !server.is_read_only,
            position: Reverse(position),
        };
        Ok(Self {
            connection,
            server,
            rank,
        })
    }

    fn checked(self, source: &Source) -> Result<Self, PostgresError> {
        if source.target.accepts(&self.server) {
            return Ok(self);
        }
        let host = self.server.host();
        let reason = match self.server.is_standby {
            true => format!("{host} is a standby, and the connector needs the primary"),
            false => format!("{host} is a primary, and the connector is set to use a standby"),
        };
        Err(PostgresError::NoServer(vec![reason]))
    }

    fn will_do(&self, source: &Source) -> bool {
        match source.slot {
            Some(_) => self.rank.has_slot,
            None => self.rank.is_preferred,
        }
    }
}
