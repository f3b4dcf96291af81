//! The entry point of the fuzz target.

use bytes::Bytes;

use super::wire::Encoding::{Classic, Flexible};
use super::wire::Reader;
use super::{batches, responses};

/// Reads the bytes as the body of each kind of response, and returns the records of those that are a fetch.
pub fn read_any_response(body: &Bytes) -> Vec<flotilla_batch::RecordBatch> {
    let classic = || Reader::new(body.clone(), Classic);
    let flexible = || Reader::new(body.clone(), Flexible);
    // Errors are the expected outcome.
    let _ = responses::api_versions(&mut classic());
    let _ = responses::sasl_handshake(&mut classic());
    let _ = responses::sasl_authenticate(&mut classic());
    let _ = responses::metadata(&mut flexible());
    let _ = responses::list_offsets(&mut classic());
    let _ = responses::describe_configs(&mut classic());
    let _ = responses::describe_log_dirs(&mut classic());
    let _ = responses::list_groups(&mut flexible());
    let _ = responses::offset_fetch(&mut flexible());
    let _ = responses::describe_acls(&mut classic());
    let _ = responses::describe_quotas(&mut classic());
    let _ = responses::describe_users(&mut flexible());
    let Ok(Ok(responses::Fetched::Partitions(partitions))) = responses::fetch(&mut classic())
    else {
        return Vec::new();
    };
    let fetched = partitions.values().flatten();
    let committed = fetched.filter_map(|fetched| batches::committed(fetched, 0).ok());
    committed.flat_map(|committed| committed.batches).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const FETCH: &[u8] = include_bytes!("../../../../../fuzz/seeds/kafka_responses/fetch");

    #[test]
    fn seed_of_a_fetch_has_records() {
        assert_eq!(read_any_response(&Bytes::from_static(FETCH)).len(), 1);
    }

    proptest! {
        #[test]
        fn damaged_response_gives_no_more_bytes_than_it_has(
            changes in prop::collection::vec((0..FETCH.len(), any::<u8>()), 1..6),
            length in 0..=FETCH.len(),
        ) {
            let mut body = FETCH.to_vec();
            for (at, byte) in changes {
                body[at] = byte;
            }
            for body in [&body[..], &body[..length]] {
                let batches = read_any_response(&Bytes::copy_from_slice(body));
                prop_assert!(batches.iter().map(|batch| batch.len()).sum::<usize>() <= body.len());
            }
        }
    }
}
