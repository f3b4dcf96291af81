//! `flotilla backup` and `flotilla restore`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use bytes::Bytes;
use flotilla_client::{
    Client, ConsumerConfig, GroupId, Header, NewTopic, Offset, OffsetSpec, PartitionName,
    ProducerConfig, ProducerRecord, Timestamp, Until,
};
use flotilla_harness::cluster::{Cluster, flotilla};
use flotilla_harness::phase::phase;
use futures::TryStreamExt;
use tempfile::TempDir;

use crate::support::topics::{FIRST, name};

const RULE: &str = "key:billing consume topic:orders";

/// Runs a command against the cluster, and returns what it has printed.
pub(super) async fn run(cluster: &Cluster, command: &str, directory: &Path, code: i32) -> String {
    let (bootstrap, directory) = (cluster.bootstrap_argument(), directory.to_str().unwrap());
    let words: Vec<_> = command.split(' ').chain([directory, &bootstrap]).collect();
    let outcome = flotilla(&words, "").await;
    assert_eq!(outcome.code, Some(code), "{}", outcome.stderr);
    outcome.stdout + &outcome.stderr
}

pub(super) async fn write(client: &Client, records: Vec<ProducerRecord>) {
    let producer = client.producer(ProducerConfig::default()).unwrap();
    let mut deliveries = Vec::new();
    for record in records {
        deliveries.push(producer.send(record.partition(FIRST)).await.unwrap());
    }
    futures::future::try_join_all(deliveries).await.unwrap();
}

/// Key, value, headers and timestamp.
type Content = (Option<Bytes>, Option<Bytes>, Vec<Header>, Timestamp);

async fn read(client: &Client, start: OffsetSpec) -> Vec<Content> {
    let mut consumer = client
        .consumer(ConsumerConfig {
            until: Until::HighWatermark,
            ..ConsumerConfig::default()
        })
        .unwrap();
    consumer.assign(&name("orders"), FIRST, start);
    let records = consumer
        .stream()
        .map_ok(|record| (record.key, record.value, record.headers, record.timestamp));
    records.try_collect().await.unwrap()
}

/// A topic whose first records are deleted, and whose others would now be refused by its schema and its configuration.
async fn fill(client: &Client) {
    let (admin, orders) = (client.admin(), name("orders"));
    admin
        .create_topic(
            NewTopic::new(orders.clone())
                .partitions(2)
                .config("max_record_bytes", "4000000"),
        )
        .await
        .unwrap();
    let mut records: Vec<_> = (0..3_000)
        .map(|number| {
            ProducerRecord::new(orders.clone(), format!("{number:>1000}"))
                .key(format!("key-{number}"))
        })
        .collect();
    records[2_000].value = None;
    records[2_001].value = Some(Bytes::new());
    records[2_002].value = Some(vec![0xff; 3_000_000].into());
    records[2_003].key = None;
    records[2_004].headers = vec![
        Header {
            key: "é".into(),
            value: None,
        },
        Header {
            key: "é".into(),
            value: Some("\0".into()),
        },
    ];
    write(client, records).await;
    admin
        .delete_records(&orders, FIRST, Some(Offset::new(500)))
        .await
        .unwrap();
    for schema in [r#"{"type":"object"}"#, r#"{"type":["object","null"]}"#] {
        admin.register_schema(&orders, schema, None).await.unwrap();
    }
    let config = [
        ("cleanup_policy", "compact"),
        ("min_compaction_lag_ms", "3600000"),
        ("timestamp_type", "log_append_time"),
        ("protected", "true"),
    ];
    let config = config
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into();
    admin
        .alter_topic(&orders, config, vec!["max_record_bytes".into()])
        .await
        .unwrap();
    let offsets = BTreeMap::from([(PartitionName::new(orders, FIRST), Offset::new(1_700))]);
    admin
        .commit_offsets(&GroupId::parse("billing").unwrap(), &offsets)
        .await
        .unwrap()
        .remove(0)
        .1
        .unwrap();
    admin
        .change_access_rules(vec![RULE.into()], Vec::new())
        .await
        .unwrap();
}

/// Goal: another cluster gets the same records, configuration, schemas and rules, and a group continues with the same record.
/// A damaged backup changes nothing, and no topic is overwritten.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_of_format_1_is_restored_into_another_cluster() {
    let (old, new) = tokio::join!(Cluster::start(1), Cluster::start(1));
    let (source, target, directory) = (
        old.client().await,
        new.client().await,
        TempDir::new().unwrap(),
    );
    let path = directory.path().join("backup");
    fill(&source).await;
    assert!(
        run(&old, "backup --format 1", &path, 0)
            .await
            .contains("topics: 1, records: 2500")
    );
    run(&old, "backup", &path, 5).await;

    phase("damaged backups");
    let file = path.join("0-0.records");
    let whole = fs::read(&file).unwrap();
    let first_block = 8 + u32::from_be_bytes(whole[..4].try_into().unwrap()) as usize;
    let changed = [&whole[..2_000_000], b"?", &whole[2_000_001..]].concat();
    for (bytes, cause) in [
        (&changed[..], "checksum"),
        (&whole[..first_block + 100], "end is missing"),
        (&whole[..first_block], "instead of 2500"),
    ] {
        fs::write(&file, bytes).unwrap();
        assert!(
            run(&new, "restore", &path, 1).await.contains(cause),
            "{cause}"
        );
    }
    assert!(
        run(&new, "restore", directory.path(), 2)
            .await
            .contains("not a complete backup")
    );
    assert!(target.admin().list_topics().await.unwrap().is_empty());

    phase("the whole backup");
    fs::write(&file, whole).unwrap();
    run(&new, "restore", &path, 0).await;
    assert!(
        run(&new, "restore", &path, 1)
            .await
            .contains("already exists")
    );
    assert!(
        run(&new, "restore --skip-existing", &path, 0)
            .await
            .contains("topics: 0")
    );
    assert!(read(&source, OffsetSpec::Earliest).await == read(&target, OffsetSpec::Earliest).await);
    let mut states = Vec::new();
    for client in [&source, &target] {
        let admin = client.admin();
        let next = admin
            .committed_offsets(&GroupId::parse("billing").unwrap(), &[])
            .await
            .unwrap()[0]
            .offset;
        let schemas = admin
            .list_schemas(&name("orders"))
            .await
            .unwrap()
            .into_iter()
            .map(|version| version.schema);
        states.push((
            read(client, OffsetSpec::Offset(next)).await.remove(0).0,
            admin.export_manifest().await.unwrap().manifest,
            schemas.collect::<Vec<_>>(),
            admin.list_access_rules().await.unwrap(),
        ));
    }
    assert_eq!(states[0], states[1]);
    assert_eq!(states[1].0.as_deref(), Some(&b"key-1700"[..]));
}

/// Goal: a second backup adds only what is new, records keep their offsets, and a damaged object changes nothing.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_incremental_and_keeps_offsets() {
    let (old, new) = tokio::join!(Cluster::start(1), Cluster::start(1));
    let (source, target, directory) = (
        old.client().await,
        new.client().await,
        TempDir::new().unwrap(),
    );
    let (path, orders) = (directory.path(), name("orders"));
    fill(&source).await;
    assert!(
        run(&old, "backup", path, 0)
            .await
            .contains("topics: 1, records: 2500")
    );
    write(
        &source,
        vec![ProducerRecord::new(orders.clone(), "{}").key("last")],
    )
    .await;
    assert!(run(&old, "backup", path, 0).await.contains("records: 2501"));
    let objects: Vec<_> = fs::read_dir(path.join("records"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    let whole = fs::read(&objects[0]).unwrap();
    assert!(objects.len() == 1 && whole.len() < 500_000, "{objects:?}");
    assert!(
        run(&new, "backup", path, 1)
            .await
            .contains("another cluster")
    );

    phase("damage, and a time before the first point");
    fs::write(&objects[0], [&whole[1..], b"?"].concat()).unwrap();
    assert!(run(&new, "restore", path, 1).await.contains("checksum"));
    fs::remove_file(&objects[0]).unwrap();
    assert!(
        run(&new, "restore --dry-run", path, 1)
            .await
            .contains("is missing")
    );
    assert!(
        run(&new, "restore --at -1h", path, 2)
            .await
            .contains("the first one is from")
    );
    assert!(target.admin().list_topics().await.unwrap().is_empty());

    phase("the whole backup");
    fs::write(&objects[0], whole).unwrap();
    assert!(
        run(&new, "restore", path, 0)
            .await
            .contains("records: 2501")
    );
    assert!(
        run(&new, "restore --skip-existing", path, 0)
            .await
            .contains("topic orders exists")
    );
    let mut states = Vec::new();
    for client in [&source, &target] {
        let admin = client.admin();
        states.push((
            crate::push::delivery::read(client, &orders).await,
            admin
                .committed_offsets(&GroupId::parse("billing").unwrap(), &[])
                .await
                .unwrap(),
            admin.export_manifest().await.unwrap().manifest,
            admin.list_schemas(&orders).await.unwrap(),
            admin.list_access_rules().await.unwrap(),
        ));
    }
    assert!(states[0] == states[1]);
}

/// Goal: the stored sample of format 1 can be restored. A restore that has failed in a topic is not taken for a complete one.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_of_format_1_is_restored_after_a_failed_attempt() {
    let (cluster, copy) = (Cluster::start(1).await, TempDir::new().unwrap());
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("it/samples/backup-1");
    fs::copy(sample.join("0-0.records"), copy.path().join("0-0.records")).unwrap();
    let catalog = fs::read_to_string(sample.join("backup.json")).unwrap();
    fs::write(
        copy.path().join("backup.json"),
        catalog.replace("retention_ms", "unknown_setting"),
    )
    .unwrap();
    assert!(
        run(&cluster, "restore", copy.path(), 2)
            .await
            .contains("unknown_setting")
    );
    assert!(
        run(&cluster, "restore --skip-existing", &sample, 1)
            .await
            .contains("incomplete")
    );

    let client = cluster.client().await;
    client.admin().delete_topic(&name("orders")).await.unwrap();
    run(&cluster, "restore", &sample, 0).await;
    let values: Vec<_> = read(&client, OffsetSpec::Earliest)
        .await
        .into_iter()
        .map(|record| record.1.unwrap())
        .collect();
    assert_eq!(values, ["one", "two", "three"]);
}

/// Goal: the stored sample of format 2 can be restored, with its offsets.
#[tokio::test(flavor = "multi_thread")]
async fn the_sample_of_format_2_is_restored() {
    let cluster = Cluster::start(1).await;
    let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("it/samples/backup-2");
    run(&cluster, "restore", &sample, 0).await;
    let bootstrap = cluster.bootstrap_argument();
    let command = format!("consume orders --partition 0 --from 2 --count 1 {bootstrap}");
    let consumed = flotilla(&command.split(' ').collect::<Vec<_>>(), "").await;
    assert_eq!(consumed.stdout, "three\n");
}
