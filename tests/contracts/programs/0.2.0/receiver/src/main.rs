//! Receives messages with a bearer token, in a task of its own.

use axum::Router;
use axum::routing::post;
use flotilla_receiver::{Message, Receiver, Refusal};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let receiver = Receiver::builder()
        .bearer_tokens([std::env::var("WEBHOOK_TOKEN")?])
        .build()?;
    let service = Router::new().route("/events", post(handle)).layer(receiver);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:8080").await?;
    tokio::spawn(axum::serve(listener, service).into_future()).await??;
    Ok(())
}

async fn handle(message: Message) -> Result<(), Refusal> {
    let order: String = message.json().map_err(Refusal::retry)?;
    println!("{order} of {}", message.topic);
    Ok(())
}
