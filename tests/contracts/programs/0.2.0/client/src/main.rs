//! Writes two records in a transaction.

use flotilla_client::{Client, ClientConfig, ProducerRecord, TopicName};

type Error = Box<dyn std::error::Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), Error> {
    tokio::spawn(run()).await?
}

async fn run() -> Result<(), Error> {
    let client = Client::connect(ClientConfig::new(["127.0.0.1:7400"])).await?;
    let topic = TopicName::parse("ledger")?;
    let mut transactions = client.transactions("transfers");
    transactions.begin().await?;
    for entry in ["debit", "credit"] {
        transactions
            .send(ProducerRecord::new(topic.clone(), entry))
            .await?;
    }
    transactions.commit().await?;
    Ok(())
}
