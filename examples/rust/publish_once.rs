//! Publishes a record twice with the same message id. It is stored once.
//!
//! Start a cluster with `flotilla dev`, then run `cargo run -p flotilla-examples --example publish_once`.

#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use flotilla_client::{
    Client, ClientConfig, ErrorCode, NewTopic, ProducerRecord, Publication, TopicName,
};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    run("127.0.0.1:7400").await
}

pub async fn run(bootstrap: &str) -> Result<(), Box<dyn std::error::Error>> {
    let client = Client::connect(ClientConfig::new([bootstrap])).await?;
    let topic = TopicName::parse("payments")?;
    match client
        .admin()
        .create_topic(NewTopic::new(topic.clone()))
        .await
    {
        Err(error) if error.code() != ErrorCode::TopicExists => return Err(error.into()),
        _ => {}
    }

    let paid = ProducerRecord::new(topic, r#"{"order": 17, "paid": true}"#);
    let paid = Publication::new(paid).message_id("payment-17");
    for attempt in 1..=2 {
        for published in client.publish(vec![paid.clone()]).await {
            let published = published?;
            let (offset, duplicate) = (published.offset, published.duplicate);
            println!("attempt {attempt}: offset {offset}, duplicate: {duplicate}");
        }
    }
    Ok(())
}
