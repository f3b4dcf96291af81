//! Takes messages from a queue, and accepts them.

use flotilla_client::{Client, ClientConfig, ReceiveOptions, WorkName};

type Error = Box<dyn std::error::Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), Error> {
    tokio::spawn(run()).await?
}

async fn run() -> Result<(), Error> {
    let client = Client::connect(ClientConfig::new(["127.0.0.1:7400"])).await?;
    let queue = client.queue(WorkName::parse("thumbnails")?);
    let mut options = ReceiveOptions::default();
    options.messages_max = 10;
    for message in queue.receive(&options).await?.messages {
        println!("{}, attempt {}", message.id, message.attempt);
        queue.settle(&[message.accept()]).await?;
    }
    Ok(())
}
