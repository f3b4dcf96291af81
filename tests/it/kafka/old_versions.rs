//! The versions of requests that Kafka 3.9 serves and Kafka 4.0 has removed. The library `kafka-protocol` lacks them too, so
//! requests and expected responses are written field by field.

use bytes::BufMut;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;

use self::Field::{Bool, Count, I8, I16, I32, I64, Null, Text};
use crate::kafka::protocol::{
    Connection, TIMEOUT, batch, connect_to_leader, framed, produce, start,
};
use crate::kafka::security::plain;
use crate::security::access::Guarded;

const PRODUCE: i16 = 0;
const FETCH: i16 = 1;
const LIST_OFFSETS: i16 = 2;
const OFFSET_COMMIT: i16 = 8;
const OFFSET_FETCH: i16 = 9;
const CREATE_TOPICS: i16 = 19;
const DELETE_TOPICS: i16 = 20;
const OFFSET_FOR_LEADER_EPOCH: i16 = 23;
const WRITE_TXN_MARKERS: i16 = 27;
const DESCRIBE_ACLS: i16 = 29;
const CREATE_ACLS: i16 = 30;
const DELETE_ACLS: i16 = 31;
const DESCRIBE_CONFIGS: i16 = 32;
const DESCRIBE_LOG_DIRS: i16 = 35;

const NO_ERROR: Field = I16(0);
const NO_THROTTLE: Field = I32(0);
/// A list of one topic with one partition, up to the index of that.
const ORDERS_0: &[Field] = &[Count(1), Text("orders"), Count(1), I32(0)];

#[derive(Clone, Copy)]
enum Field {
    Bool(bool),
    I8(i8),
    I16(i16),
    I32(i32),
    I64(i64),
    /// The length of a list.
    Count(i32),
    Text(&'static str),
    Null,
}

fn encode(parts: &[&[Field]]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for field in parts.concat() {
        match field {
            Bool(value) => bytes.put_u8(value.into()),
            I8(value) => bytes.put_i8(value),
            I16(value) => bytes.put_i16(value),
            I32(value) | Count(value) => bytes.put_i32(value),
            I64(value) => bytes.put_i64(value),
            Text(text) => {
                bytes.put_i16(text.len().try_into().unwrap());
                bytes.put_slice(text.as_bytes());
            }
            Null => bytes.put_i16(-1),
        }
    }
    bytes
}

/// The response without its header. `None` if the node closes the connection.
async fn send(to: &mut Connection, key: i16, version: i16, body: &[&[Field]]) -> Option<Vec<u8>> {
    let header = encode(&[&[I16(key), I16(version), I32(7), Text("old-billing")]]);
    to.send(&framed(&[header, encode(body)].concat())).await;
    Some(to.frame().await?[4..].to_vec())
}

async fn check(
    to: &mut Connection,
    key: i16,
    version: i16,
    request: &[&[Field]],
    expected: &[&[Field]],
) {
    let response = send(to, key, version, request).await;
    assert_eq!(
        response,
        Some(encode(expected)),
        "version {version} of request {key}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn old_versions_commit_and_find_offsets() {
    let cluster = start(1).await;
    let (mut connection, topic) = connect_to_leader(&cluster).await;
    let to = &mut connection;
    for value in ["first", "second"] {
        to.ask(9, &produce(&topic, 9, batch(value))).await;
    }

    phase("commits");
    let group: &[Field] = &[Text("billing")];
    let committed: &[&[Field]] = &[ORDERS_0, &[NO_ERROR]];
    until("the coordinator stores a commit", TIMEOUT, async || {
        let request: &[&[Field]] = &[group, ORDERS_0, &[I64(1), Text("zero")]];
        (send(to, OFFSET_COMMIT, 0, request).await? == encode(committed)).then_some(())
    })
    .await;
    let fetched: &[&[Field]] = &[ORDERS_0, &[I64(1), Text("zero"), NO_ERROR]];
    check(to, OFFSET_FETCH, 0, &[group, ORDERS_0], fetched).await;
    let (no_member, timestamp) = (&[I32(-1), Text("")], I64(-1));
    let request: &[&[Field]] = &[
        group,
        no_member,
        ORDERS_0,
        &[I64(2), timestamp, Text("one")],
    ];
    check(to, OFFSET_COMMIT, 1, request, committed).await;
    let fetched: &[&[Field]] = &[ORDERS_0, &[I64(2), Text("one"), NO_ERROR]];
    check(to, OFFSET_FETCH, 1, &[group, ORDERS_0], fetched).await;

    phase("offsets of the log");
    for (timestamp, count_max, offsets) in [
        (-1, 1, &[Count(1), I64(2)][..]),
        (-1, 9, &[Count(2), I64(2), I64(0)]),
        (-2, 9, &[Count(1), I64(0)]),
        (1_000, 1, &[Count(1), I64(0)]),
    ] {
        let request: &[&[Field]] = &[&[I32(-1)], ORDERS_0, &[I64(timestamp), I32(count_max)]];
        check(
            to,
            LIST_OFFSETS,
            0,
            request,
            &[ORDERS_0, &[NO_ERROR], offsets],
        )
        .await;
    }
    let partition: &[Field] = &[Count(1), Text("orders"), Count(1), NO_ERROR, I32(0)];
    for (version, end) in [(0, &[I64(2)][..]), (1, &[I32(1), I64(2)])] {
        let request: &[&[Field]] = &[ORDERS_0, &[I32(1)]];
        check(
            to,
            OFFSET_FOR_LEADER_EPOCH,
            version,
            request,
            &[partition, end],
        )
        .await;
    }

    phase("an abort of a transaction that does not exist");
    const INVALID_TXN_STATE: Field = I16(48);
    let request: &[&[Field]] = &[
        &[Count(1), I64(5), I16(0), Bool(false)],
        ORDERS_0,
        &[I32(0)],
    ];
    let refused: &[&[Field]] = &[&[Count(1), I64(5)], ORDERS_0, &[INVALID_TXN_STATE]];
    check(to, WRITE_TXN_MARKERS, 0, request, refused).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn old_versions_administer_topics_and_acls() {
    const TOPIC: Field = I8(2);
    const TIMEOUT_MS: Field = I32(20_000);
    let guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let to = &mut plain(&guarded.cluster, &guarded.administrator)
        .await
        .unwrap();

    phase("topics");
    let orders: &[Field] = &[Count(1), Text("orders")];
    let setting: &[Field] = &[Count(1), Text("retention.ms"), Text("60000")];
    let wanted = [orders, &[I32(1), I16(1), Count(0)], setting, &[TIMEOUT_MS]].concat();
    let only_validates = &[Bool(true)];
    check(
        to,
        CREATE_TOPICS,
        1,
        &[&wanted, only_validates],
        &[orders, &[NO_ERROR, Null]],
    )
    .await;
    check(to, CREATE_TOPICS, 0, &[&wanted], &[orders, &[NO_ERROR]]).await;
    let keys = &[Count(2), Text("retention.bytes"), Text("retention.ms")];
    let described: &[&[Field]] = &[
        &[
            NO_THROTTLE,
            Count(1),
            NO_ERROR,
            Null,
            TOPIC,
            Text("orders"),
            Count(2),
        ],
        &[
            Text("retention.bytes"),
            Text("-1"),
            Bool(false),
            Bool(true),
            Bool(false),
        ],
        &[
            Text("retention.ms"),
            Text("60000"),
            Bool(false),
            Bool(false),
            Bool(false),
        ],
    ];
    check(
        to,
        DESCRIBE_CONFIGS,
        0,
        &[&[Count(1), TOPIC, Text("orders")], keys],
        described,
    )
    .await;
    let directories = &[NO_THROTTLE, Count(1), NO_ERROR, Text("data"), Count(0)];
    check(to, DESCRIBE_LOG_DIRS, 0, &[&[Count(0)]], &[directories]).await;
    check(
        to,
        DELETE_TOPICS,
        0,
        &[orders, &[TIMEOUT_MS]],
        &[orders, &[NO_ERROR]],
    )
    .await;

    phase("ACLs: version 0 neither sees nor deletes those with a prefix");
    const PREFIXED: Field = I8(4);
    let resource: &[Field] = &[TOPIC, Text("orders")];
    let may_read: &[Field] = &[Text("User:billing"), Text("*"), I8(3), I8(3)];
    let done: &[Field] = &[NO_THROTTLE, Count(1), NO_ERROR, Null];
    check(
        to,
        CREATE_ACLS,
        0,
        &[&[Count(1)], resource, may_read],
        &[done],
    )
    .await;
    check(
        to,
        CREATE_ACLS,
        1,
        &[&[Count(1)], resource, &[PREFIXED], may_read],
        &[done],
    )
    .await;
    let any: &[Field] = &[I8(1), Null, Null, Null, I8(1), I8(1)];
    let one_found: &[Field] = &[NO_THROTTLE, NO_ERROR, Null, Count(1)];
    check(
        to,
        DESCRIBE_ACLS,
        0,
        &[any],
        &[one_found, resource, &[Count(1)], may_read],
    )
    .await;
    let deleted: &[&[Field]] = &[done, &[Count(1), NO_ERROR, Null], resource, may_read];
    check(to, DELETE_ACLS, 0, &[&[Count(1)], any], deleted).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_a_client_with_an_old_record_format() {
    let guarded = Guarded::start_with(1, &[("listen.kafka", "")]).await;
    let cluster = &guarded.cluster;
    let mut known = plain(cluster, &guarded.administrator).await.unwrap();
    assert_eq!(send(&mut known, PRODUCE, 2, &[]).await, None);
    // Its report would replace the first one, because it has the same name and host.
    let mut stranger = Connection::open(&cluster.nodes()[0].kafka_address()).await;
    assert_eq!(send(&mut stranger, FETCH, 3, &[]).await, None);

    let expected = "is refused: it sends version 2 of Produce";
    let findings = until("doctor names the client", TIMEOUT, async || {
        let findings = guarded.findings().await;
        findings.contains(expected).then_some(findings)
    })
    .await;
    assert!(findings.contains("kafka-version-refused"), "{findings}");
    assert!(findings.contains("old-billing"), "{findings}");
}
