//! Arbitrary bytes as the responses that `flotilla import kafka` reads. Nothing panics, and each batch that would be stored is one
//! that a consumer can read.

#![no_main]

use bytes::Bytes;
use flotilla_batch::RecordBatch;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|sent: &[u8]| {
    let batches = flotilla_import::read_any_response(&Bytes::copy_from_slice(sent));
    assert!(batches.iter().map(RecordBatch::len).sum::<usize>() <= sent.len());
    for batch in batches {
        let parsed = RecordBatch::parse(batch.into_bytes()).expect("a node accepts the batch");
        assert!(!parsed.is_transactional());
        assert!(!parsed.records().expect("the records are valid").is_empty());
    }
});
