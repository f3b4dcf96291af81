//! The envelope of an [`Entry`] in the progress topic: a format byte, then the CBOR array `[kind, body]`. Each kind of
//! work defines the bodies of its events and of its snapshot. The numbers of kinds and fields are permanent.

use flotilla_client::Timestamp;
use minicbor::{Decode, Decoder, Encode};

use crate::journal::{Entry, Incarnation, Progress};

const FORMAT: u8 = 1;

const TAKE_OVER: u8 = 0;
const EVENTS: u8 = 1;
const SNAPSHOT: u8 = 2;

/// An entry with an empty list of events.
pub(crate) const NO_EVENTS: &[u8] = &[FORMAT, 0x82, EVENTS, 0x81, 0x80];

#[derive(Encode, Decode)]
struct TakeOverBody {
    #[n(0)]
    created_ms: i64,
}

#[derive(Encode, Decode)]
struct EventsBody<E> {
    #[n(0)]
    events: Vec<E>,
}

impl<P: Progress> Entry<P> {
    /// Encodes the entry. The two functions convert events and snapshots to their bodies.
    pub fn encode_with<E: Encode<()>, S: Encode<()>>(
        self,
        event_body: impl Fn(P::Event) -> E,
        snapshot_body: impl FnOnce(Incarnation, P) -> S,
    ) -> Vec<u8> {
        match self {
            Self::TakeOver(incarnation) => {
                let created_ms = incarnation.0.as_millis();
                encode(TAKE_OVER, TakeOverBody { created_ms })
            }
            Self::Events(events) => {
                let events = events.into_iter().map(event_body).collect();
                encode(EVENTS, EventsBody::<E> { events })
            }
            Self::Snapshot(incarnation, state) => {
                encode(SNAPSHOT, snapshot_body(incarnation, state))
            }
        }
    }

    /// The inverse of [`encode_with`](Self::encode_with). Returns `None` if this release does not support the entry.
    pub fn decode_with<'a, E: Decode<'a, ()>, S: Decode<'a, ()>>(
        bytes: &'a [u8],
        read_event: impl Fn(E) -> Option<P::Event>,
        read_snapshot: impl FnOnce(S) -> Option<(Incarnation, P)>,
    ) -> Option<Self> {
        let (&FORMAT, array) = bytes.split_first()? else {
            return None;
        };
        let mut decoder = Decoder::new(array);
        if decoder.array().ok()? != Some(2) {
            return None;
        }
        match decoder.u8().ok()? {
            TAKE_OVER => {
                let body: TakeOverBody = decoder.decode().ok()?;
                let created_at = Timestamp::from_millis(body.created_ms);
                Some(Self::TakeOver(Incarnation(created_at)))
            }
            EVENTS => {
                let body: EventsBody<E> = decoder.decode().ok()?;
                let events = body.events.into_iter().map(read_event);
                Some(Self::Events(events.collect::<Option<_>>()?))
            }
            SNAPSHOT => {
                let (incarnation, state) = read_snapshot(decoder.decode().ok()?)?;
                Some(Self::Snapshot(incarnation, state))
            }
            _ => None,
        }
    }
}

pub(crate) fn is_takeover(entry: &[u8]) -> bool {
    entry.starts_with(&[FORMAT, 0x82, TAKE_OVER])
}

fn encode(kind: u8, body: impl Encode<()>) -> Vec<u8> {
    let mut bytes = vec![FORMAT];
    minicbor::encode((kind, body), &mut bytes).expect("invariant: writing to a vector cannot fail");
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    struct Sum(u8);

    impl Progress for Sum {
        type Event = u8;

        fn apply(&mut self, event: &u8) {
            self.0 += event;
        }

        fn encode(entry: Entry<Self>) -> Vec<u8> {
            entry.encode_with(|event| event, |of, sum| (of.0.as_millis(), sum.0))
        }

        fn decode(bytes: &[u8]) -> Option<Entry<Self>> {
            Entry::decode_with(bytes, Some::<u8>, |body: (i64, u8)| {
                Some((incarnation(body.0), Self(body.1)))
            })
        }
    }

    fn incarnation(created_ms: i64) -> Incarnation {
        Incarnation(Timestamp::from_millis(created_ms))
    }

    #[test]
    fn entries_have_the_released_bytes() {
        let entries: [(Entry<Sum>, &[u8]); 4] = [
            (Entry::Events(Vec::new()), NO_EVENTS),
            (Entry::TakeOver(incarnation(5)), &[1, 0x82, 0, 0x81, 5]),
            (Entry::Events(vec![3, 4]), &[1, 0x82, 1, 0x81, 0x82, 3, 4]),
            (
                Entry::Snapshot(incarnation(6), Sum(7)),
                &[1, 0x82, 2, 0x82, 6, 7],
            ),
        ];
        for (entry, bytes) in entries {
            assert_eq!(Sum::encode(entry.clone()), bytes);
            assert_eq!(Sum::decode(bytes), Some(entry));
        }
    }

    #[test]
    fn unknown_formats_and_kinds_are_not_decoded() {
        assert_eq!(Sum::decode(&[2, 0x82, 0, 0x81, 5]), None);
        assert_eq!(Sum::decode(&[1, 0x82, 3, 0x81, 5]), None);
    }
}
