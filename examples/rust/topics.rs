//! Creates, changes and describes a topic.
//!
//! Start a cluster with `flotilla dev`, then run `cargo run -p flotilla-examples --example topics`.

#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use flotilla_client::{Client, ClientConfig, ErrorCode, NewTopic, TopicName};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    run("127.0.0.1:7400").await
}

pub async fn run(bootstrap: &str) -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(ClientConfig::new([bootstrap])).await?;
    let admin = client.admin();
    let topic = TopicName::parse("invoices")?;
    let new_topic = NewTopic::new(topic.clone())
        .partitions(3)
        .config("retention_ms", "86400000");
    match admin.create_topic(new_topic).await {
        // Errors have a code that does not change between releases.
        Err(error) if error.code() == ErrorCode::TopicExists => println!("{error}"),
        created => println!("created topic {}", created?.name),
    }

    let keep_a_week = [("retention_ms".to_owned(), "604800000".to_owned())];
    let altered = admin
        .alter_topic(&topic, keep_a_week.into(), Vec::new())
        .await?;
    for partition in altered.partitions {
        println!(
            "partition {} has replicas on {:?}",
            partition.index, partition.replicas
        );
    }
    admin.delete_topic(&topic).await?;
    Ok(())
}
