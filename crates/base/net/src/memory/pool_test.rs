//! The order in which a pool grants memory, and the clients that lose it.

use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;
use tokio::time::advance;

use super::{Lease, MIB, Pool, Reservation};
use crate::connection::{Allotment, ConnectionHandle, Role, Slots};

const SECOND: Duration = Duration::from_secs(1);

fn pool(capacity: usize) -> Pool {
    let pool = Pool::new("test");
    pool.set_capacity(capacity);
    pool
}

fn connection() -> ConnectionHandle {
    match Slots::new(1, 0).allot(SocketAddr::from(([10, 0, 0, 1], 1))) {
        Allotment::Regular(handle) => handle,
        other => panic!("{other:?}"),
    }
}

fn granted(reservation: &mut Reservation) -> Option<Lease> {
    match Pin::new(reservation).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(lease) => Some(lease),
        Poll::Pending => None,
    }
}

#[test]
fn a_request_larger_than_the_pool_is_granted_in_its_turn() {
    let pool = pool(10);
    let held = pool.charge(10, None);
    let (mut large, mut small) = (pool.reserve(50, None), pool.reserve(1, None));
    assert!(granted(&mut large).is_none());
    drop(held);
    let large = granted(&mut large).unwrap();
    assert!(granted(&mut small).is_none());
    drop(large);
    assert!(granted(&mut small).is_some());
}

#[test]
fn attached_bytes_hold_the_memory_until_the_last_slice_is_dropped() {
    let pool = pool(10);
    let bytes = pool.charge(6, None).attach(Bytes::from_static(b"record"));
    let slice = bytes.slice(..1);
    drop(bytes);
    assert!(pool.is_short() && pool.reserve_spare(1, None).is_none());
    drop(slice);
    assert_eq!(pool.usage().used_bytes, 0);
}

#[tokio::test(start_paused = true)]
async fn slow_clients_leave_room_for_prompt_and_new_ones_and_administrators() {
    let pool = pool(8 * MIB);
    let (slow, prompt) = (connection(), connection());
    let first = pool.charge(MIB, Some(&slow));
    advance(15 * SECOND).await;
    drop(first);
    let mut held: Vec<_> = (0..6).map(|_| pool.charge(MIB, Some(&slow))).collect();
    let mut more = pool.reserve(MIB, Some(&slow));
    let mut new = pool.reserve(MIB, Some(&connection()));
    assert!(more.is_queued() && new.is_queued());

    let rest = granted(&mut pool.reserve(2 * MIB, Some(&prompt))).unwrap();
    let administrator = connection();
    administrator.check_caller(Role::Administrator).unwrap();
    assert!(!pool.reserve(MIB, Some(&administrator)).is_queued());

    drop((rest, held.pop()));
    let _new = granted(&mut new).unwrap();
    assert!(granted(&mut more).is_none());
}

#[tokio::test(start_paused = true)]
async fn a_stalled_client_is_closed_only_if_another_request_waits() {
    let pool = pool(3 * MIB);
    let [stalled, reading, received] = [connection(), connection(), connection()];
    let mut held =
        Vec::from([&stalled, &reading, &received].map(|one| pool.charge(MIB, Some(one))));
    held[2].detach();
    advance(20 * SECOND).await;
    assert!(pool.close_stalled().is_empty());

    let _waiting = pool.reserve(MIB, None);
    advance(SECOND).await;
    reading.note_transferred(MIB / 8);
    assert_eq!(pool.close_stalled(), [(stalled.clone(), MIB)]);
    assert!(stalled.is_closed());

    // Traffic of other streams does not keep a response for ever.
    held[2] = pool.charge(MIB, None);
    advance(100 * SECOND).await;
    reading.note_transferred(MIB / 8);
    assert_eq!(pool.close_stalled(), [(reading, MIB)]);
}

proptest! {
    #[test]
    fn a_pool_exceeds_its_capacity_by_one_request_and_serves_all(
        steps in prop::collection::vec((0..4_u8, 1..40_usize, any::<prop::sample::Index>()), 0..200),
    ) {
        let (pool, client) = (pool(100), connection());
        let (mut waiting, mut leases) = (Vec::new(), Vec::new());
        let collect = |waiting: &mut Vec<Reservation>, leases: &mut Vec<Lease>| {
            waiting.retain_mut(|one| granted(one).map(|lease| leases.push(lease)).is_none());
        };
        for (kind, bytes, index) in steps {
            match kind {
                0 => waiting.push(pool.reserve(bytes, None)),
                1 => waiting.push(pool.reserve(bytes, Some(&client))),
                2 if !leases.is_empty() => drop(leases.swap_remove(index.index(leases.len()))),
                3 if !waiting.is_empty() => drop(waiting.swap_remove(index.index(waiting.len()))),
                _ => {}
            }
            collect(&mut waiting, &mut leases);
            let used: usize = leases.iter().map(Lease::bytes).sum();
            prop_assert_eq!(pool.usage().used_bytes, used);
            prop_assert!(used < 140);
        }
        while leases.pop().is_some() {
            collect(&mut waiting, &mut leases);
        }
        prop_assert!(waiting.is_empty());
    }
}
