//! Receives signed messages, until the process is interrupted.

use axum::Router;
use axum::routing::post;
use flotilla_receiver::{Message, Receiver, Refusal};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let receiver = Receiver::builder()
        .signing_secrets([std::env::var("WEBHOOK_SECRET")?])
        .deduplicate(10_000)
        .build()?;
    let service = Router::new().route("/events", post(handle)).layer(receiver);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:8080").await?;
    tokio::select! {
        served = axum::serve(listener, service).into_future() => Ok(served?),
        interrupted = tokio::signal::ctrl_c() => Ok(interrupted?),
    }
}

async fn handle(message: Message) -> Result<(), Refusal> {
    let order: String = message.json().map_err(Refusal::dead_letter)?;
    println!("{order} of {}, attempt {}", message.topic, message.attempt);
    Ok(())
}
