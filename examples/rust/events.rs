//! Publishes events as a service of KBroker does: with an id, after a delay, and with the token of the caller.
//!
//! Start a cluster with `flotilla dev`, then run `cargo run -p flotilla-examples --example events`.

#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use std::time::Duration;

use flotilla_client::{
    Client, ClientConfig, Credentials, ErrorCode, KavakConfig, NewTopic, Publication, TopicName,
};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    run("127.0.0.1:7400").await
}

pub async fn run(bootstrap: &str) -> Result<(), Box<dyn std::error::Error>> {
    // `auth.enabled` in .kavak/config.yaml says whether each publish needs a token.
    let config = ClientConfig::new([bootstrap]).with_kavak(KavakConfig::find()?);
    let client = Client::unconnected(config)?;
    handle_request(&client, "TOKEN").await
}

/// Publishes on behalf of the caller that has sent this token.
async fn handle_request(client: &Client, token: &str) -> Result<(), Box<dyn std::error::Error>> {
    let caller = client.with_credentials(Credentials::bearer(token)?);
    let topic = TopicName::parse("orders-topic")?;
    let new = NewTopic::new(topic.clone());
    match caller.admin().create_topic(new).await {
        Err(error) if error.code() != ErrorCode::TopicExists => return Err(error.into()),
        _ => {}
    }

    let paid = Publication::to(topic.clone(), r#"{"orderId": "123"}"#).message_id("order-123-paid");
    let published = caller.publish_one(paid).await?;
    println!(
        "stored at offset {} of partition {}",
        published.offset, published.partition
    );

    let reminder = Publication::to(topic, r#"{"orderId": "123", "isReminder": true}"#);
    let scheduled = caller
        .publish_after(reminder, Duration::from_secs(10 * 60))
        .await?;
    println!("scheduled as {}", scheduled.message.id);
    Ok(())
}
