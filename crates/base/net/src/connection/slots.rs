//! The connection limit of a port, and the reserve beyond it.
//!
//! Who a client is becomes known only after it has connected. A full port therefore accepts every new connection into its
//! reserve, and refuses its calls unless they come from an administrator. If the reserve is full too, the new connection
//! replaces another one of the reserve. So no client can keep others out by holding connections, and connections within
//! the limit are never closed.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use parking_lot::Mutex;

use super::handle::ConnectionHandle;
use crate::limits::RESERVED_CONNECTIONS_PER_ADDRESS_MAX;

/// An address that holds half of a port gets one reserved connection for this many of the limit.
const CONNECTIONS_PER_RESERVED: usize = 8;

pub(crate) struct Slots {
    connections_max: usize,
    reserved_max: usize,
    state: Mutex<State>,
}

#[derive(Debug)]
pub(crate) enum Allotment {
    Regular(ConnectionHandle),
    Reserved(ConnectionHandle),
    /// Another connection of the reserve was closed for it.
    Replacing(ConnectionHandle),
    Refused,
}

#[derive(Default)]
struct State {
    regular_count: usize,
    /// The process has too few open files left, so the port counts as full.
    lacks_files: bool,
    /// The number of connections within the limit from each address.
    regular: HashMap<IpAddr, usize>,
    /// The oldest first.
    reserved: Vec<ConnectionHandle>,
}

impl Slots {
    pub(crate) fn new(connections_max: usize, reserved_max: usize) -> Arc<Self> {
        Arc::new(Self {
            connections_max,
            reserved_max,
            state: Mutex::default(),
        })
    }

    pub(crate) fn allot(self: &Arc<Self>, address: SocketAddr) -> Allotment {
        let handle = ConnectionHandle::new(address, Arc::clone(self));
        let (mut state, ip) = (self.state.lock(), address.ip());
        if self.has_room(&state) {
            state.add_regular(ip);
            return Allotment::Regular(handle);
        }
        let own_max = self.reserved_max_of(state.regular_of(ip));
        if own_max == 0 {
            return Allotment::Refused;
        }
        let replaced = if state.reserved_of(ip) >= own_max {
            state.least_wanted(|other| other == ip)
        } else if state.reserved.len() >= self.reserved_max {
            state.least_wanted(|_| true)
        } else {
            None
        };
        handle.set_reserved(true);
        state.reserved.push(handle.clone());
        let Some(replaced) = replaced else {
            return Allotment::Reserved(handle);
        };
        state.reserved.remove(replaced).close();
        Allotment::Replacing(handle)
    }

    pub(crate) fn set_lacks_files(&self, lacks_files: bool) {
        self.state.lock().lacks_files = lacks_files;
    }

    pub(crate) fn lacks_files(&self) -> bool {
        self.state.lock().lacks_files
    }

    pub(crate) const fn connections_max(&self) -> usize {
        self.connections_max
    }

    /// The address with the most connections within the limit, and their number.
    pub(crate) fn largest_holder(&self) -> Option<(IpAddr, usize)> {
        let state = self.state.lock();
        let (address, count) = state.regular.iter().max_by_key(|(_, count)| **count)?;
        Some((*address, *count))
    }

    /// Moves a connection out of the reserve if the port has room for it now. Returns whether it is within the limit.
    pub(super) fn promote(&self, handle: &ConnectionHandle) -> bool {
        let mut state = self.state.lock();
        if self.has_room(&state)
            && let Some(position) = state.reserved.iter().position(|other| other == handle)
        {
            state.reserved.remove(position).set_reserved(false);
            state.add_regular(handle.address().ip());
        }
        !handle.is_reserved()
    }

    pub(super) fn release(&self, handle: &ConnectionHandle) {
        let mut state = self.state.lock();
        if handle.is_reserved() {
            return state.reserved.retain(|other| other != handle);
        }
        let ip = handle.address().ip();
        state.regular_count -= 1;
        if let Some(count @ 2..) = state.regular.remove(&ip) {
            state.regular.insert(ip, count - 1);
        }
    }

    const fn has_room(&self, state: &State) -> bool {
        state.regular_count < self.connections_max && !state.lacks_files
    }

    /// The number of reserved connections for an address that has `regular` others.
    fn reserved_max_of(&self, regular: usize) -> usize {
        let usual = self.reserved_max.min(RESERVED_CONNECTIONS_PER_ADDRESS_MAX);
        if 2 * regular >= self.connections_max {
            usual.min(self.connections_max / CONNECTIONS_PER_RESERVED)
        } else {
            usual
        }
    }
}

impl State {
    fn add_regular(&mut self, ip: IpAddr) {
        self.regular_count += 1;
        *self.regular.entry(ip).or_default() += 1;
    }

    fn regular_of(&self, ip: IpAddr) -> usize {
        self.regular.get(&ip).copied().unwrap_or_default()
    }

    fn reserved_of(&self, ip: IpAddr) -> usize {
        let reserved = self.reserved.iter();
        reserved.filter(|one| one.address().ip() == ip).count()
    }

    /// The position of the reserved connection to close: by its caller, then by the connections of its address, then by age.
    fn least_wanted(&self, is_eligible: impl Fn(IpAddr) -> bool) -> Option<usize> {
        let reserved = self.reserved.iter().enumerate();
        let eligible = reserved.filter(|(_, one)| is_eligible(one.address().ip()));
        let least = eligible.min_by_key(|(_, one)| {
            let ip = one.address().ip();
            let held = self.regular_of(ip) + self.reserved_of(ip);
            (one.role(), Reverse(held))
        });
        least.map(|(position, _)| position)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::connection::Role;

    fn open(slots: &Arc<Slots>, host: u8) -> Option<ConnectionHandle> {
        match slots.allot(SocketAddr::from(([10, 0, 0, host], 1))) {
            Allotment::Regular(handle)
            | Allotment::Reserved(handle)
            | Allotment::Replacing(handle) => Some(handle),
            Allotment::Refused => None,
        }
    }

    fn open_many(slots: &Arc<Slots>, host: u8, count: usize) -> Vec<ConnectionHandle> {
        (0..count).filter_map(|_| open(slots, host)).collect()
    }

    #[test]
    fn one_address_cannot_replace_the_connection_of_another() {
        let slots = Slots::new(40, 64);
        let regular = open_many(&slots, 1, 40);
        let probe = open(&slots, 2).unwrap();
        let surplus = open_many(&slots, 1, 100);
        assert!(!probe.is_closed());
        assert!(regular.iter().all(|one| !one.is_closed()));
        assert_eq!(surplus.iter().filter(|one| !one.is_closed()).count(), 5);
    }

    #[test]
    fn an_administrator_stays_connected_from_the_address_that_fills_the_port() {
        let slots = Slots::new(40, 64);
        let _held = open_many(&slots, 1, 100);
        let administrator = open(&slots, 1).unwrap();
        assert_eq!(administrator.check_caller(Role::Administrator), Ok(()));
        let _more = open_many(&slots, 1, 100);
        assert!(!administrator.is_closed());
    }

    #[test]
    fn a_client_in_the_reserve_is_refused_until_the_port_has_room() {
        let slots = Slots::new(2, 64);
        let regular = open_many(&slots, 1, 2);
        let late = open(&slots, 2).unwrap();
        assert!(late.check_caller(Role::Client).is_err());
        regular[0].release_slot();
        assert_eq!(late.check_caller(Role::Client), Ok(()));
        assert_eq!(open(&slots, 3).map(|one| one.is_reserved()), Some(true));
    }

    proptest! {
        #[test]
        fn open_connections_never_exceed_the_limit_and_the_reserve(
            steps in prop::collection::vec((0..4_u8, 0..6_u8, any::<prop::sample::Index>()), 0..300),
        ) {
            let (slots, mut handles) = (Slots::new(16, 4), Vec::new());
            for (kind, host, index) in steps {
                match kind {
                    0 | 1 => handles.extend(open(&slots, host)),
                    _ if handles.is_empty() => {}
                    2 => handles.swap_remove(index.index(handles.len())).release_slot(),
                    _ => drop(index.get(&handles).check_caller(Role::Unknown)),
                }
                let (reserved, regular): (Vec<_>, Vec<_>) = handles.iter().partition(|one| one.is_reserved());
                prop_assert!(regular.len() <= 16 && regular.iter().all(|one| !one.is_closed()));
                prop_assert!(reserved.iter().filter(|one| !one.is_closed()).count() <= 4);
                prop_assert_eq!(slots.state.lock().regular_count, regular.len());
            }
        }
    }
}
