//! Tests of the greetings between nodes.

use flotilla_types::FoundingId;

use super::*;
use crate::peer::{Acquaintance, Standing};

const PEER: NodeId = NodeId::new(2);

fn here() -> Credentials {
    credentials(1, 1, Lineage::first(1))
}

fn credentials(cluster: u8, node: u64, lineage: Lineage) -> Credentials {
    Credentials::new(ClusterId::new([cluster; 16]), NodeId::new(node), lineage)
}

fn show(here: &Credentials, lineage: &Lineage) -> Result<NodeId, HelloError> {
    greet(here, &credentials(1, PEER.get(), lineage.clone()))
}

fn greet(here: &Credentials, peer: &Credentials) -> Result<NodeId, HelloError> {
    receive(here, peer.hello().body.into_bytes())
}

fn receive(here: &Credentials, body: Bytes) -> Result<NodeId, HelloError> {
    let hello = here.check(body, None)?;
    here.accept(&hello);
    Ok(hello.node)
}

#[test]
fn wiped_node_is_refused_unless_it_awaits_admission() {
    for lives in 0..3 {
        let here = here();
        let start = |lineage: Lineage, mark| lineage.started_again(mark);
        let before = (0..lives).fold(Lineage::first(7), start);
        assert_eq!(show(&here, &before), Ok(PEER));
        let refused = show(&here, &Lineage::first(8));
        assert!(matches!(refused, Err(HelloError::OtherPast { .. })));
        assert_eq!(greet(&here, &empty(PEER.get())), Ok(PEER));
        assert_eq!(show(&here, &before), Ok(PEER), "the disk was found again");
    }
}

#[test]
fn an_old_copy_is_refused_once_the_node_has_started_again() {
    let here = here();
    let copied = Lineage::first(7).registered();
    let original = copied.clone().started_again(8);
    assert_eq!(show(&here, &original), Ok(PEER));
    let mut copy = copied;
    for mark in 9..12 {
        copy = copy.started_again(mark);
        let refused = show(&here, &copy);
        assert!(matches!(refused, Err(HelloError::OtherPast { .. })));
    }
    assert_eq!(show(&here, &original.started_again(12)), Ok(PEER));
}

#[test]
fn registered_start_takes_precedence_over_the_presented_one() {
    let here = here();
    let wiped = Lineage::first(8).started_again(9).started_again(10);
    assert_eq!(show(&here, &wiped), Ok(PEER), "nothing is known yet");
    let registered = Lineage::first(7).registered();
    here.expect_start(PEER, registered.current());
    assert!(show(&here, &wiped).is_err());
    let later = registered.clone().started_again(11);
    assert_eq!(show(&here, &later), Ok(PEER));
    here.expect_start(PEER, registered.current());
    assert!(show(&here, &registered).is_err(), "a later start was seen");
}

#[test]
fn node_that_forgot_starts_before_its_registration_is_accepted() {
    let here = here();
    let old = Lineage::first(7);
    here.expect_start(PEER, old.current());
    let later = old.started_again(8).registered().started_again(9);
    assert_eq!(show(&here, &later), Ok(PEER));
}

#[test]
fn a_node_learns_that_it_was_wiped() {
    let there = here();
    there.expect_start(PEER, Lineage::first(5).current());
    let wiped = credentials(1, PEER.get(), Lineage::first(6));
    let refused = there
        .check(wiped.hello().body.into_bytes(), None)
        .unwrap_err();
    wiped.on_farewell(&Farewell {
        is_permanent: false,
        reason: "for another reason".to_owned(),
    });
    assert_eq!(*wiped.watch_rejection().borrow(), None);
    wiped.on_farewell(&Farewell::from(&refused));
    assert_eq!(*wiped.watch_rejection().borrow(), Some(refused.to_string()));
}

#[test]
fn a_removed_node_is_refused_and_learns_why() {
    let here = here();
    let peer = credentials(1, PEER.get(), Lineage::first(1));
    assert_eq!(greet(&here, &peer), Ok(PEER));
    here.mark_removed(PEER);
    let refused = here
        .check(peer.hello().body.into_bytes(), None)
        .unwrap_err();
    assert_eq!(refused, HelloError::Removed { node: PEER });
    peer.on_farewell(&Farewell::from(&refused));
    assert!(peer.watch_rejection().borrow().is_some());
}

/// A listed node with an empty data directory.
fn empty(id: u64) -> Credentials {
    let node = credentials(1, id, Lineage::first(8));
    node.affiliation.set_lookup(true, |_| None);
    node.affiliation.set_standing(Standing::Undecided);
    node.affiliation.await_admission();
    node
}

/// A node of a cluster in which `registered` have registered, and which also lists `late`.
fn member(id: u64, founding: u64, registered: &'static [u64], late: &'static [u64]) -> Credentials {
    let node = credentials(1, id, Lineage::first(1));
    assert!(node.affiliation.bind(FoundingId::new(founding)));
    node.affiliation.note_registered();
    node.affiliation.set_lookup(true, |peer| {
        let has_registered = registered.contains(&peer.get());
        Some(Acquaintance {
            is_listed: has_registered || late.contains(&peer.get()),
            has_registered,
        })
    });
    node
}

/// The greeting of a node of an earlier release that does not know its founding ID.
fn earlier_release(format_level: u32, lineage: Lineage) -> Bytes {
    let hello = Hello {
        format_version: FORMAT_VERSION,
        cluster: here().cluster,
        node: PEER,
        lineage,
        format_level,
        founding: None,
        is_founder: false,
        has_served: false,
        awaits_admission: false,
        addresses: BTreeMap::new(),
    };
    hello.encode()
}

#[test]
fn founder_left_out_of_the_founding_must_join() {
    assert_eq!(greet(&empty(1), &empty(2)), Ok(PEER));
    assert_eq!(greet(&member(1, 7, &[1, 3], &[2]), &empty(2)), Ok(PEER));
    let refused = greet(&member(1, 7, &[1], &[]), &empty(2));
    assert_eq!(refused, Err(HelloError::FoundedWithout { node: PEER }));
    assert!(Farewell::from(&refused.unwrap_err()).is_permanent);
    let joining = show(&member(1, 7, &[1], &[]), &Lineage::first(1));
    assert_eq!(joining, Ok(PEER));
}

#[test]
fn clusters_with_the_same_name_refuse_each_other() {
    let there = member(2, 8, &[1, 2], &[]);
    let here = member(1, 7, &[1, 2], &[]);
    here.mark_removed(PEER);
    let refused = greet(&here, &there).unwrap_err();
    assert!(matches!(refused, HelloError::OtherFounding { .. }));
    let farewell = Farewell::from(&refused);
    assert!(!farewell.is_permanent, "both go on without each other");
    assert_eq!(greet(&member(1, 8, &[1, 2], &[]), &there), Ok(PEER));
}

#[test]
fn data_without_a_founding_id_needs_a_registration() {
    let restarted = || earlier_release(1, Lineage::first(1).started_again(2));
    let stranger = receive(&member(1, 7, &[1, 3], &[2]), restarted());
    assert!(matches!(stranger, Err(HelloError::OtherFounding { .. })));
    assert_eq!(receive(&member(1, 7, &[1, 2], &[]), restarted()), Ok(PEER));
    let new = earlier_release(1, Lineage::first(1));
    assert_eq!(receive(&member(1, 7, &[1, 3], &[2]), new), Ok(PEER));

    let upgraded = credentials(1, PEER.get(), Lineage::first(1));
    upgraded.affiliation.note_served();
    assert!(greet(&member(1, 7, &[1, 3], &[2]), &upgraded).is_err());
}

#[test]
fn empty_node_that_has_met_a_cluster_does_not_vote() {
    let here = empty(1);
    greet(&here, &empty(3)).unwrap();
    greet(&here, &member(2, 7, &[1, 2, 3], &[])).unwrap();
    assert_eq!(here.affiliation.standing(), Standing::Outside);
    assert!(!here.affiliation.serves_metadata_to(PEER));
    assert!(!here.affiliation.serves_metadata_to(NodeId::new(3)));
    assert!(!here.affiliation.form());
}

#[test]
fn empty_node_takes_part_in_the_cluster_that_it_has_seen_forming() {
    let here = empty(1);
    greet(&here, &empty(2)).unwrap();
    greet(&here, &member(2, 7, &[2], &[1, 3])).unwrap();
    assert!(!here.affiliation.serves_metadata_to(NodeId::new(3)));
    assert!(here.affiliation.serves_metadata_to(PEER));
    assert_eq!(here.affiliation.standing(), Standing::Member);
}

#[tokio::test]
async fn greetings_spread_addresses_and_outdate_registered_ones() {
    let (here, peer, third) = (
        here(),
        member(2, 7, &[1, 2, 3], &[]),
        member(3, 7, &[3], &[]),
    );
    peer.addresses.set_own("two:1");
    third.addresses.set_own("three:1");
    greet(&peer, &third).unwrap();
    greet(&here, &peer).unwrap();
    let news = here.addresses.news().await.into_values();
    let news: Vec<_> = news.map(|announced| announced.address).collect();
    assert_eq!(news, ["two:1", "three:1"]);

    let greeted = peer.lineage();
    let later = greeted.clone().started_again(2);
    let is_used = |start| here.addresses.offer(PEER, "other:1", start);
    assert!(!is_used(None));
    assert!(!is_used(Some(greeted.current())));
    assert!(is_used(Some(later.current())));
}

#[test]
fn peer_without_a_format_level_has_level_0() {
    let here = here();
    assert_eq!(here.format_level(PEER), None);
    let old = earlier_release(0, Lineage::first(1));
    assert_eq!(receive(&here, old), Ok(PEER));
    assert_eq!(here.format_level(PEER), Some(FormatLevel::new(0)));
}

#[test]
fn another_cluster_or_node_is_refused() {
    let here = here();
    let peer = |cluster| {
        let hello = credentials(cluster, 2, Lineage::first(1)).hello();
        hello.body.into_bytes()
    };
    let foreign = here.check(peer(9), None);
    assert!(matches!(foreign, Err(HelloError::Cluster { .. })));
    let other = here.check(peer(1), Some(NodeId::new(3)));
    assert!(matches!(other, Err(HelloError::Node { .. })));
    let garbage = here.check(Bytes::from_static(b"\xff\xff"), None);
    assert_eq!(garbage, Err(HelloError::Unreadable));
}
