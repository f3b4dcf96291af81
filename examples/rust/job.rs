//! Does work that only one process at a time may do.
//!
//! Start a cluster with `flotilla dev`, then run `cargo run -p flotilla-examples --example job`, twice at the same
//! time: the second process waits for the first.

#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use flotilla_client::{
    Client, ClientConfig, ErrorCode, JobConfig, JobName, NewTopic, ProducerConfig, ProducerRecord,
    TopicName,
};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    run("127.0.0.1:7400").await
}

pub async fn run(bootstrap: &str) -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(ClientConfig::new([bootstrap])).await?;
    let topic = TopicName::parse("reports")?;
    match client
        .admin()
        .create_topic(NewTopic::new(topic.clone()))
        .await
    {
        Err(error) if error.code() != ErrorCode::TopicExists => return Err(error.into()),
        _ => {}
    }

    let job = JobConfig::new(JobName::parse("nightly-report")?);
    let ownership = client.jobs().acquire(job).await?;
    println!(
        "this process owns the job, with token {}",
        ownership.token()
    );

    // Once another process owns the job, this producer can write nothing any more.
    let producer = client.producer(ProducerConfig {
        owner: Some(ownership.producer_owner()),
        ..ProducerConfig::default()
    })?;
    let delivered = producer
        .send(ProducerRecord::new(topic, "all is well"))
        .await?
        .await?;
    println!("the report is at offset {}", delivered.offset);
    producer.close().await?;
    ownership.release().await?;
    Ok(())
}
