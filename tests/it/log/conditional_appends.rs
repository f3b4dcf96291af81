//! Appends that succeed only if the partition ends at the expected offset.

use flotilla_client::{ApiError, ErrorCode, ErrorReason, OffsetSpec};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::phase::phase;
use flotilla_protocol::v1;
use flotilla_protocol::v1::produce_request::Payload;
use futures::future::join_all;

use super::forgotten_producers::numbered;
use crate::support::raw_api::{RawNode, batch_request, record_request};
use crate::support::topics::{FIRST, create, name};

const WRITERS: u64 = 8;
const APPENDS_PER_WRITER: usize = 3;

fn expecting(offset: u64, request: v1::ProduceRequest) -> v1::ProduceRequest {
    v1::ProduceRequest {
        expected_offset: Some(offset),
        ..request
    }
}

/// The end of the partition that the error names.
fn actual_end(error: &ApiError) -> u64 {
    let cause = (error.code, error.reason());
    let expected = (
        ErrorCode::VersionConflict,
        Some(ErrorReason::UnexpectedOffset),
    );
    assert_eq!(cause, expected, "{error}");
    error.offsets().unwrap().high_watermark.get()
}

/// Goal: of racing writers exactly one gets each offset, on the leader and through another node. A retry is no conflict.
#[tokio::test(flavor = "multi_thread")]
async fn each_offset_is_won_by_one_writer() {
    let cluster = Cluster::start(2).await;
    let topic = &name("events");
    create(&cluster.client().await, topic, 1, 1).await;
    let nodes: Vec<_> = cluster.nodes().iter().map(RawNode::of).collect();
    let writers = nodes
        .iter()
        .cycle()
        .take(WRITERS as usize)
        .map(|node| async move {
            let (mut end, mut won) = (0, 0);
            while won < APPENDS_PER_WRITER {
                let request = expecting(end, record_request(topic, FIRST, end.to_string()));
                match node.produce(request).await {
                    Ok(stored) => (end, won) = (stored.end_offset, won + 1),
                    Err(error) => end = actual_end(&error),
                }
            }
        });
    join_all(writers).await;
    let records = nodes[0]
        .read(topic, FIRST, OffsetSpec::Earliest)
        .await
        .unwrap();
    let end = WRITERS * APPENDS_PER_WRITER as u64;
    assert_eq!(records.len() as u64, end);
    for record in records {
        assert_eq!(record.value.unwrap(), record.offset.to_string());
    }

    phase("a retry of an idempotent batch succeeds");
    let request = expecting(end, batch_request(topic, numbered(1, 0, 0)));
    for (node, is_retry) in nodes.iter().zip([false, true]) {
        let stored = node.produce(request.clone()).await.unwrap();
        assert_eq!((stored.base_offset, stored.duplicate), (end, is_retry));
    }

    phase("bad conditions store nothing");
    let ahead = expecting(u64::MAX, record_request(topic, FIRST, "ahead"));
    let error = nodes[0].produce(ahead.clone()).await.unwrap_err();
    assert_eq!(actual_end(&error), end + 1);
    let unplaced = v1::ProduceRequest {
        partition: None,
        ..ahead.clone()
    };
    let records = vec![v1::Record {
        message_id: Some("id".to_owned()),
        ..v1::Record::default()
    }];
    let identified = v1::ProduceRequest {
        payload: Some(Payload::Records(v1::PlainRecords { records })),
        ..ahead
    };
    for request in [unplaced, identified] {
        let error = nodes[0].produce(request).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::InvalidArgument, "{error}");
    }
}
