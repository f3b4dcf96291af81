//! Reads a topic as a member of a consumer group. The group remembers how far it has read.
//!
//! Start a cluster with `flotilla dev`, then run `cargo run -p flotilla-examples --example group`. Run it
//! again: it reads only the new records.

#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use flotilla_client::{
    Client, ClientConfig, ErrorCode, GroupConfig, GroupId, NewTopic, ProducerConfig,
    ProducerRecord, Subscription, TopicName,
};

const RECORDS: usize = 10;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    run("127.0.0.1:7400").await
}

pub async fn run(bootstrap: &str) -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(ClientConfig::new([bootstrap])).await?;
    let topic = TopicName::parse("shipments")?;
    match client
        .admin()
        .create_topic(NewTopic::new(topic.clone()).partitions(3))
        .await
    {
        Err(error) if error.code() != ErrorCode::TopicExists => return Err(error.into()),
        _ => {}
    }
    let producer = client.producer(ProducerConfig::default())?;
    for number in 0..RECORDS {
        let record = ProducerRecord::new(topic.clone(), format!("parcel {number}"));
        drop(producer.send(record.key(number.to_string())).await?);
    }
    producer.close().await?;

    let subscription = Subscription::Topics([topic].into());
    let config = GroupConfig::new(GroupId::parse("warehouse")?, subscription);
    let mut consumer = client.group_consumer(config)?;
    let mut count = 0;
    while count < RECORDS {
        for record in consumer.poll(100).await? {
            let text = record.value.unwrap_or_default();
            println!("{}: {}", record.partition, String::from_utf8_lossy(&text));
            count += 1;
        }
    }
    // Commits the offsets and leaves the group, so that other members take over at once.
    consumer.close().await?;
    Ok(())
}
