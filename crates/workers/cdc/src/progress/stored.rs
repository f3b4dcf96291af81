//! The saved form of events, which nodes of format level 1 can read, too.

use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::{Event, TopicEvent, VerifiedEvent};
use crate::continuity::Finding;
use crate::hidden::HiddenColumns;

/// Follows the entry of a takeover, where earlier releases ignore it. An owner without it moves the slot and saves no checkpoints.
pub(super) const HAS_EVIDENCE: &[u8] = b"\x68evidence";

/// Earlier releases skip a whole entry if it has an event of an unknown kind, but they ignore unknown fields. So new events are saved
/// as fields of an [`Event::Skip`] without tables.
pub(super) struct Stored(pub(super) Event);

#[derive(Encode, Decode)]
enum Carrier {
    #[n(4)]
    Skip {
        #[n(0)]
        tables: Vec<String>,
        #[n(1)]
        finding: Option<Finding>,
        #[n(2)]
        verified: Option<VerifiedEvent>,
        #[n(3)]
        hidden: Option<HiddenColumns>,
        #[n(4)]
        topics: Option<TopicEvent>,
    },
}

impl<C> Encode<C> for Stored {
    fn encode<W: Write>(
        &self,
        encoder: &mut Encoder<W>,
        context: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        let (finding, verified, hidden, topics) = match &self.0 {
            Event::Continuity(finding) => (Some(finding.clone()), None, None, None),
            Event::Verified(event) => (None, Some(event.clone()), None, None),
            Event::Hidden(hidden) => (None, None, Some(hidden.clone()), None),
            Event::Topics(event) => (None, None, None, Some(event.clone())),
            event => return event.encode(encoder, context),
        };
        let tables = Vec::new();
        Carrier::Skip {
            tables,
            finding,
            verified,
            hidden,
            topics,
        }
        .encode(encoder, context)
    }
}

impl<'b, C> Decode<'b, C> for Stored {
    fn decode(decoder: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        let start = decoder.position();
        if let Ok(Carrier::Skip {
            finding,
            verified,
            hidden,
            topics,
            ..
        }) = Carrier::decode(decoder, context)
            && let Some(event) = finding
                .map(Event::Continuity)
                .or_else(|| verified.map(Event::Verified))
                .or_else(|| hidden.map(Event::Hidden))
                .or_else(|| topics.map(Event::Topics))
        {
            return Ok(Self(event));
        }
        decoder.set_position(start);
        Event::decode(decoder, context).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use flotilla_client::Timestamp;
    use flotilla_worker::{Entry, Incarnation, Progress as _};

    use super::*;
    use crate::continuity::{Server, TableMark};
    use crate::progress::Progress;

    #[test]
    fn earlier_releases_read_a_finding_as_an_event_without_effect() {
        #[derive(Debug, PartialEq, Decode)]
        enum Released {
            #[n(4)]
            Skip(#[n(0)] Vec<String>),
        }
        let event = Event::Continuity(Finding::Server(Server::default()));
        let bytes = minicbor::to_vec([Stored(event.clone()), Stored(event.clone())]).unwrap();
        let released: Vec<Released> = minicbor::decode(&bytes).unwrap();
        assert_eq!(released, [(); 2].map(|()| Released::Skip(Vec::new())));
        let [_, Stored(read)]: [Stored; 2] = minicbor::decode(&bytes).unwrap();
        assert_eq!(read, event);
    }

    #[test]
    fn earlier_releases_read_the_id_of_a_topic_as_an_event_without_effect() {
        #[derive(Debug, PartialEq, Decode)]
        enum Released {
            #[n(4)]
            Skip(#[n(0)] Vec<String>, #[n(1)] Option<Finding>),
        }
        let name = "orders".to_owned();
        let event = Event::Topics(TopicEvent::Found { name, id: Some(7) });
        let bytes = minicbor::to_vec([Stored(event.clone()), Stored(event.clone())]).unwrap();
        let released: Vec<Released> = minicbor::decode(&bytes).unwrap();
        assert_eq!(released, [(); 2].map(|()| Released::Skip(Vec::new(), None)));
        let [_, Stored(read)]: [Stored; 2] = minicbor::decode(&bytes).unwrap();
        assert_eq!(read, event);
    }

    /// Release 04de259 saves each `TRUNCATE` of a partitioned table, here of `a.b` at position 9.
    #[test]
    fn a_saved_truncate_is_read() {
        let finding = b"\x82\x04\x82\x80\x82\x07\x82\x63a.b\x09";
        let bytes = [&b"\x82"[..], finding, finding].concat();
        let events: [Stored; 2] = minicbor::decode(&bytes).unwrap();
        for Stored(event) in events {
            assert_eq!(event, Event::Continuity(Finding::Truncated));
        }
    }

    #[test]
    fn release_04de259_and_this_one_read_the_marks_of_each_other() {
        #[derive(Debug, Default, PartialEq, Encode, Decode)]
        struct Released {
            #[n(8)]
            columns: u32,
            #[n(10)]
            files_at: u64,
            #[n(11)]
            truncated_at: Option<u64>,
            #[n(13)]
            column_count: u16,
        }
        let bytes = minicbor::to_vec(TableMark::default()).unwrap();
        let released: Released = minicbor::decode(&bytes).unwrap();
        assert_eq!(released, Released::default());

        // Field 11 is 9, and field 12 is 7.
        let bytes = b"\x8f\x01\x04\x00\xf4\xf6\xf4\xf4\x80\x00\xa0\x00\x09\x07\x02\x80";
        let mark: TableMark = minicbor::decode(bytes).unwrap();
        assert_eq!((mark.delivered_before, mark.column_count), (Some(7), 2));
    }

    #[test]
    fn events_of_verifications_and_of_skipped_tables_stay_apart() {
        let truncate = VerifiedEvent::TruncateSkipped {
            table: "public.orders".to_owned(),
            time_ms: 1,
            lsn: 2,
        };
        for event in [
            Event::Verified(truncate),
            Event::Hidden(HiddenColumns::default()),
            Event::Skip {
                tables: vec!["public.orders".to_owned()],
            },
        ] {
            let bytes = minicbor::to_vec(Stored(event.clone())).unwrap();
            assert!(matches!(minicbor::decode(&bytes), Ok(Event::Skip { .. })));
            assert_eq!(minicbor::decode::<Stored>(&bytes).unwrap().0, event);
        }
    }

    /// Release d548ed5 has saved these entries while it copied a table with a key, and then one without.
    #[test]
    fn progress_of_the_last_release_is_read() {
        let entries: [&[u8]; 7] = [
            b"\x01\x82\x01\x81\x81\x82\x00\x83s7723770124534126566\xf5mflotilla_shop",
            b"\x01\x82\x01\x81\x81\x82\x07\x81\xf5",
            b"\x01\x82\x01\x81\x82\x82\x03\x85\x82hpublic.ahpublic.b\x00\xf5`\x80\x82\x01\x81h730:730:",
            b"\x01\x82\x01\x81\x81\x82\x05\x83\x81\x84\x01\x80\x81a1\x01\xf5hpublic.a",
            b"\x01\x82\x01\x81\x81\x82\x02\x82wcdc_postgres-postgres_a\x03",
            b"\x01\x82\x01\x81\x81\x82\x06\x81\x01",
            b"\x01\x82\x01\x81\x81\x82\x05\x83\x81\x84\x02\x80\x81b64\x198\x80\xf4hpublic.b",
        ];
        let mut progress = Progress::default();
        for bytes in entries {
            let Some(Entry::Events(events)) =
                <Progress as flotilla_worker::Progress>::decode(bytes)
            else {
                panic!("cannot read {bytes:?}");
            };
            for event in &events {
                progress.apply(event);
            }
        }
        assert!(progress.has_slot && progress.copied.contains("public.a"));
        assert_eq!(
            [&progress.slot_name, &progress.earlier],
            ["flotilla_shop", "730:730:"]
        );
        assert_eq!(progress.partitions["cdc_postgres-postgres_a"], 3);
        let copy = progress.copy_of("public.b").unwrap();
        assert!(copy.with_slot && !copy.is_last);
        assert_eq!(copy.after, ["64"]);
        assert_eq!((copy.pieces[0].number, copy.pieces[0].rows), (2, 14_464));
    }

    #[test]
    fn evidence_is_forgotten_when_an_earlier_release_has_owned_the_job() {
        let takeover = Entry::TakeOver(Incarnation(Timestamp::from_millis(7)));
        let bytes = <Progress as flotilla_worker::Progress>::encode(takeover.clone());
        let read = <Progress as flotilla_worker::Progress>::decode(&bytes);
        assert_eq!(read, Some(takeover));
        let mut progress = Progress::default();
        progress.apply(&Event::Continuity(Finding::Server(Server::default())));
        progress.on_takeover(&bytes);
        assert!(progress.continuity.server.is_some());
        progress.on_takeover(bytes.strip_suffix(HAS_EVIDENCE).unwrap());
        assert!(progress.continuity.server.is_none());
    }
}
