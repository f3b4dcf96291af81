//! Receives the messages of a subscription whose endpoint is `http://127.0.0.1:8080/events`.
//!
//! ```sh
//! WEBHOOK_SECRET=whsec_... cargo run -p flotilla-examples --example receive
//! ```

#![allow(clippy::print_stdout, reason = "an example shows what it does")]

use axum::Router;
use axum::routing::post;
use flotilla_receiver::{Message, Receiver, ReceiverError, Refusal};
use serde::Deserialize;

#[derive(Deserialize)]
struct Order {
    #[serde(rename = "orderId")]
    id: String,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let secret =
        std::env::var("WEBHOOK_SECRET").map_err(|error| format!("WEBHOOK_SECRET: {error}"))?;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:8080").await?;
    axum::serve(listener, service(&secret)?).await?;
    Ok(())
}

/// The service, for messages that are signed with this secret.
pub fn service(secret: &str) -> Result<Router, ReceiverError> {
    let receiver = Receiver::builder()
        .signing_secrets([secret])
        .deduplicate(10_000)
        .build()?;
    Ok(Router::new().route("/events", post(handle)).layer(receiver))
}

async fn handle(message: Message) -> Result<(), Refusal> {
    if message.is_test {
        return Ok(());
    }
    // Another attempt would not make the message valid.
    let order: Order = message.json().map_err(Refusal::dead_letter)?;
    println!(
        "order {} of {}, attempt {}",
        order.id, message.topic, message.attempt
    );
    Ok(())
}
