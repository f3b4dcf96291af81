//! Sends the clients of a standby, or of a cluster that hands over or is retired, back to their bootstrap address.
//!
//! Kafka's clients stay with the brokers that they know for as long as these respond. Two things move them: a closed connection,
//! if a load balancer has the advertised address, and `REBOOTSTRAP_REQUIRED` in a response to Metadata (KIP-1102). Only clients
//! that have nothing left to do here get either, so the cluster can still be read.
//!
//! Older clients do not know that error, and librdkafka 2.16 ignores it for good if it has lost a race at its start. A client that
//! stays is therefore told that the brokers have the addresses of the successor.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A client is sent away at most this often, because each new connection doubles its delay before the next one.
pub(crate) const DEPARTURE_INTERVAL: Duration = Duration::from_secs(1);
/// A client that has asked for no metadata in this time has gone.
const REMEMBERED_FOR: Duration = Duration::from_secs(30);
const CLIENTS_MAX: usize = 10_000;
/// A client that is still turned away after this long does not bootstrap again.
const STAYING_AFTER: Duration = Duration::from_secs(5);

/// The clients of one port that were turned away. They may ask for metadata on another connection.
#[derive(Default)]
pub(crate) struct Departures {
    hasher: RandomState,
    /// By the hash of the address and the name of the client.
    clients: Mutex<HashMap<u64, Departure>>,
}

/// When a client was turned away.
struct Departure {
    first_at: Instant,
    last_at: Instant,
    /// The first time since it was last told to bootstrap again.
    untold_at: Option<Instant>,
}

impl Departures {
    pub(crate) fn note(&self, address: IpAddr, client_id: &str, now: Instant) {
        let mut clients = self.clients.lock();
        if clients.len() >= CLIENTS_MAX {
            clients.clear();
        }
        let new = || Departure {
            first_at: now,
            last_at: now,
            untold_at: None,
        };
        let key = self.hasher.hash_one((address, client_id));
        let departure = clients.entry(key).or_insert_with(new);
        if now - departure.last_at > REMEMBERED_FOR {
            *departure = new();
        }
        departure.last_at = now;
        departure.untold_at.get_or_insert(now);
    }

    /// Whether the client must bootstrap again. If it returns to this cluster, it gets metadata until it is turned away again.
    pub(crate) fn take(&self, address: IpAddr, client_id: &str, now: Instant) -> bool {
        let key = self.hasher.hash_one((address, client_id));
        let mut clients = self.clients.lock();
        let Some(departure) = clients.get_mut(&key) else {
            return false;
        };
        let is_due = departure
            .untold_at
            .take_if(|at| now - *at >= DEPARTURE_INTERVAL)
            .is_some();
        is_due && now - departure.last_at <= REMEMBERED_FOR
    }

    pub(crate) fn is_staying(&self, address: IpAddr, client_id: &str, now: Instant) -> bool {
        let key = self.hasher.hash_one((address, client_id));
        self.clients.lock().get(&key).is_some_and(|departure| {
            departure.last_at - departure.first_at >= STAYING_AFTER
                && now - departure.last_at <= REMEMBERED_FOR
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn only_a_client_that_was_turned_away_bootstraps_again_and_only_once() {
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let start = Instant::now();
        let later = start + DEPARTURE_INTERVAL;
        let departures = Departures::default();
        departures.note(address, "shop", start);
        assert!(!departures.take(address, "shop", start));
        departures.note(address, "shop", later);
        assert!(!departures.take(address, "audit", later));
        assert!(departures.take(address, "shop", later));
        assert!(!departures.take(address, "shop", later));
    }

    #[test]
    fn client_stays_if_it_is_still_turned_away_some_seconds_later() {
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let start = Instant::now();
        let later = start + STAYING_AFTER;
        let departures = Departures::default();
        departures.note(address, "shop", start);
        assert!(!departures.is_staying(address, "shop", later));
        departures.note(address, "shop", later);
        assert!(departures.is_staying(address, "shop", later));
        assert!(!departures.is_staying(address, "audit", later));
        assert!(!departures.is_staying(address, "shop", later + 2 * REMEMBERED_FOR));
    }
}
