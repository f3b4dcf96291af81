//! RabbitMQ quorum queues: Raft with three replicas that sync before they confirm, like Flotilla. The client is `lapin`.
//!
//! Persistent messages are published to the node that leads the queue, with publisher confirms, and without waiting for
//! each of them.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bytes::Bytes;
use lapin::options::{
    BasicPublishOptions, ConfirmSelectOptions, QueueDeclareOptions, QueueDeleteOptions,
};
use lapin::types::{AMQPValue, FieldTable, ShortString};
use lapin::{BasicProperties, Channel, Connection, ConnectionProperties};

use super::{NODE_COUNT, RabbitMq};
use crate::generator::Writer;
use crate::in_flight::InFlight;
use crate::peer::Peer;

/// The delivery mode of messages that are written to the disk.
const PERSISTENT: u8 = 2;

pub(crate) struct QuorumQueues<'a>(pub(crate) &'a RabbitMq);

impl QuorumQueues<'_> {
    /// Connects to the leader of the queues. This is the node where they were declared. The connection is closed when the
    /// channel is dropped.
    async fn connect(&self) -> Result<Channel> {
        let uri = format!("amqp://127.0.0.1:{}/%2f", self.0.nodes[0].amqp_port);
        let connection = Connection::connect(&uri, ConnectionProperties::default()).await?;
        Ok(connection.create_channel().await?)
    }
}

impl Peer for QuorumQueues<'_> {
    type Writer = QueueWriter;

    async fn create(&self, log: &str) -> Result<()> {
        let mut arguments = FieldTable::default();
        arguments.insert(
            "x-queue-type".into(),
            AMQPValue::LongString("quorum".into()),
        );
        let replicas = AMQPValue::LongInt(NODE_COUNT as i32);
        arguments.insert("x-quorum-initial-group-size".into(), replicas);
        let (channel, options) = (self.connect().await?, QueueDeclareOptions::durable());
        channel
            .queue_declare(log.into(), options, arguments)
            .await?;
        Ok(())
    }

    async fn writer(&self, log: &str) -> Result<QueueWriter> {
        let channel = self.connect().await?;
        channel
            .confirm_select(ConfirmSelectOptions::default())
            .await?;
        Ok(QueueWriter {
            channel: Arc::new(channel),
            queue: log.into(),
            in_flight: InFlight::default(),
        })
    }

    async fn delete(&self, log: &str) -> Result<()> {
        let channel = self.connect().await?;
        channel
            .queue_delete(log.into(), QueueDeleteOptions::default())
            .await?;
        Ok(())
    }

    fn processes(&self) -> Vec<u32> {
        self.0.processes()
    }
}

pub(crate) struct QueueWriter {
    channel: Arc<Channel>,
    queue: ShortString,
    in_flight: InFlight,
}

impl Writer for QueueWriter {
    /// `basic_publish` waits until the message is written to the socket. Awaiting it here would allow only one message
    /// for each write.
    async fn send(&mut self, value: &Bytes) -> Result<()> {
        let (channel, queue, value) =
            (Arc::clone(&self.channel), self.queue.clone(), value.clone());
        self.in_flight.push(async move {
            let (exchange, options) = (ShortString::default(), BasicPublishOptions::default());
            let properties = BasicProperties::default().with_delivery_mode(PERSISTENT);
            let published = channel.basic_publish(exchange, queue, options, &value, properties);
            ensure!(published.await?.await?.is_ack(), "a message was refused");
            Ok(())
        });
        Ok(())
    }

    /// Does nothing, because the messages are sent by the call of `acknowledged` that follows.
    async fn flush(&mut self) -> Result<()> {
        Ok(())
    }

    async fn acknowledged(&mut self, numbers: &mut Vec<u64>) -> Result<()> {
        self.in_flight.acknowledged(numbers).await
    }
}
