//! Writes a record and reads it back, until the process is interrupted.

use flotilla_client::{
    Client, ClientConfig, ConsumerConfig, NewTopic, OffsetSpec, ProducerConfig, ProducerRecord,
    TopicName,
};

type Error = Box<dyn std::error::Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), Error> {
    tokio::select! {
        outcome = tokio::spawn(run()) => outcome?,
        interrupted = tokio::signal::ctrl_c() => Ok(interrupted?),
    }
}

async fn run() -> Result<(), Error> {
    let client = Client::connect(ClientConfig::new(["127.0.0.1:7400"])).await?;
    let topic = TopicName::parse("greetings")?;
    let new_topic = NewTopic::new(topic.clone()).partitions(3);
    client.admin().create_topic(new_topic).await?;

    let producer = client.producer(ProducerConfig::default())?;
    let record = ProducerRecord::new(topic.clone(), "hello").key("Ada");
    let delivered = producer.send(record).await?.await?;
    println!("{}/{}", delivered.partition, delivered.offset);
    producer.close().await?;

    let mut consumer = client.consumer(ConsumerConfig::default())?;
    consumer.assign_topic(&topic, OffsetSpec::Earliest).await?;
    for record in consumer.poll(100).await? {
        println!("{}: {:?}", record.offset, record.value);
    }
    Ok(())
}
