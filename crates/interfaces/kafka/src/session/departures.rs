//! Sends the clients of a standby, or of a cluster that hands over or is retired, back to their bootstrap address.
//!
//! Kafka's clients stay with the brokers that they know for as long as these respond. Two things move them: a closed connection,
//! if a load balancer has the advertised address, and `REBOOTSTRAP_REQUIRED` in a response to Metadata (KIP-1102). Only clients
//! that have nothing left to do here get either, so the cluster can still be read.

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

/// The clients of one port that were turned away. They may ask for metadata on another connection.
#[derive(Default)]
pub(crate) struct Departures {
    hasher: RandomState,
    /// By the hash of the address and the name of the client.
    turned_away_at: Mutex<HashMap<u64, Instant>>,
}

impl Departures {
    pub(crate) fn note(&self, address: IpAddr, client_id: &str, now: Instant) {
        let mut clients = self.turned_away_at.lock();
        if clients.len() >= CLIENTS_MAX {
            clients.clear();
        }
        let at = clients
            .entry(self.hasher.hash_one((address, client_id)))
            .or_insert(now);
        if now - *at > REMEMBERED_FOR {
            *at = now;
        }
    }

    /// Whether the client must bootstrap again. If it returns to this cluster, it gets metadata until it is turned away again.
    pub(crate) fn take(&self, address: IpAddr, client_id: &str, now: Instant) -> bool {
        let key = self.hasher.hash_one((address, client_id));
        let mut clients = self.turned_away_at.lock();
        let Some(waited) = clients.get(&key).map(|at| now - *at) else {
            return false;
        };
        if waited < DEPARTURE_INTERVAL {
            return false;
        }
        clients.remove(&key);
        waited <= REMEMBERED_FOR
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
}
