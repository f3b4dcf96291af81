//! Decides at which address a peer is expected. Any number of nodes may have moved while this one was down, so no
//! single source is enough. From the weakest to the strongest:
//!
//! 1. the metadata with which this node started;
//! 2. the settings of this node;
//! 3. the greeting of a third node, which the peer has greeted;
//! 4. the greeting of the peer itself, or a later start of the peer in the metadata.

use std::collections::BTreeMap;

use flotilla_protocol::internal::Hello;
use flotilla_types::{Incarnation, NodeId};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Maximum number of addresses in a greeting, and their maximum length in bytes. The size of greetings is limited.
const ADDRESSES_MAX: usize = 128;
const ADDRESS_BYTES_MAX: usize = 300;

#[derive(Default)]
pub(crate) struct AddressBook {
    inner: Mutex<Inner>,
    has_news: Notify,
}

#[derive(Default)]
struct Inner {
    own: Option<String>,
    peers: BTreeMap<NodeId, Entry>,
    /// The addresses from greetings that the connections do not use yet.
    news: BTreeMap<NodeId, Announced>,
}

#[derive(Default)]
struct Entry {
    /// The address in the metadata.
    registered: Option<String>,
    /// The addresses of the starts up to this number are outdated.
    outdated_up_to: u32,
    announced: Option<Announced>,
}

/// An address from a greeting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Announced {
    pub(crate) address: String,
    /// False for a node that the cluster may never admit.
    pub(crate) is_member: bool,
    is_first_hand: bool,
}

impl AddressBook {
    pub(crate) fn set_own(&self, address: &str) {
        self.inner.lock().own = Some(address.to_owned());
    }

    /// Records a start in the metadata with which this node starts.
    pub(crate) fn note_stored(&self, peer: NodeId, start: Incarnation) {
        let mut inner = self.inner.lock();
        let entry = inner.peers.entry(peer).or_default();
        entry.outdated_up_to = entry.outdated_up_to.max(start.start());
    }

    /// Records an address from the metadata, or without a start from the settings. Returns whether it is the best one.
    pub(crate) fn offer(&self, peer: NodeId, address: &str, start: Option<Incarnation>) -> bool {
        let mut inner = self.inner.lock();
        let entry = inner.peers.entry(peer).or_default();
        let Some(start) = start else {
            return entry.announced.is_none();
        };
        entry.registered = Some(address.to_owned());
        start.start() > entry.outdated_up_to
    }

    /// Records the addresses in a greeting to the node `own`. `newest` is the latest known start of its sender.
    pub(crate) fn note_greeting(&self, own: NodeId, hello: &Hello, newest: Incarnation) {
        let addresses = hello.addresses.iter().take(ADDRESSES_MAX);
        let mut inner = self.inner.lock();
        for (node, address) in addresses {
            let is_first_hand = *node == hello.node;
            if *node == own || address.len() > ADDRESS_BYTES_MAX {
                continue;
            }
            let entry = inner.peers.entry(*node).or_default();
            if is_first_hand {
                entry.outdated_up_to = entry.outdated_up_to.max(newest.start());
            } else if entry
                .announced
                .as_ref()
                .is_some_and(|known| known.is_first_hand)
            {
                continue;
            }
            let announced = Announced {
                address: address.clone(),
                is_member: !is_first_hand || !hello.awaits_admission,
                is_first_hand,
            };
            entry.announced = Some(announced.clone());
            inner.news.insert(*node, announced);
        }
        self.has_news.notify_one();
    }

    /// Returns to the address in the metadata, for a running peer that cannot be reached and announces no address.
    pub(crate) fn fall_back(&self, peer: NodeId) {
        let mut inner = self.inner.lock();
        let entry = inner.peers.get(&peer);
        if let Some(address) = entry.and_then(|entry| entry.registered.clone()) {
            let announced = Announced {
                address,
                is_member: true,
                is_first_hand: false,
            };
            inner.news.insert(peer, announced);
            self.has_news.notify_one();
        }
    }

    pub(crate) fn forget(&self, peer: NodeId) {
        self.inner.lock().peers.remove(&peer);
    }

    /// The addresses for a greeting of the node `own`.
    pub(crate) fn first_hand(&self, own: NodeId) -> BTreeMap<NodeId, String> {
        let inner = self.inner.lock();
        let peers = inner.peers.iter().filter_map(|(node, entry)| {
            let known = entry.announced.as_ref()?;
            (known.is_first_hand && known.is_member).then(|| (*node, known.address.clone()))
        });
        let own = inner.own.clone().map(|address| (own, address));
        own.into_iter().chain(peers).take(ADDRESSES_MAX).collect()
    }

    /// Waits for addresses from greetings.
    pub(crate) async fn news(&self) -> BTreeMap<NodeId, Announced> {
        self.has_news.notified().await;
        std::mem::take(&mut self.inner.lock().news)
    }
}
