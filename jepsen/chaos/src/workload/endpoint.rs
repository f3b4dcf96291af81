//! The endpoint of a subscription: it accepts most messages. The others are refused, redirected or
//! left without a complete response. The seed, the message and the number of the attempt determine the response.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use flotilla_checker::history::{Delivery, Offset, TopicPartition};
use flotilla_harness::endpoint::{Handler, Reaction, Reply, Request};

use crate::payload::decode;
use crate::recorder::ProcessLog;

#[derive(Debug)]
pub(super) struct DeliveryHandler {
    pub(super) subscription: &'static str,
    pub(super) seed: u64,
    pub(super) log: ProcessLog,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Behavior {
    Accept,
    Fail,
    Throttle,
    Redirect,
    /// Close the connection in the middle of the response.
    Break,
    /// Do not respond for this time, and then close the connection.
    Hang(Duration),
}

impl Handler for DeliveryHandler {
    const BODY_BYTES_MAX: usize = 1 << 20;

    fn handle(&self, request: Request) -> Reaction {
        let Some(delivery) = self.delivery(&request) else {
            return Reaction::new(Reply::CloseAfter(Duration::ZERO));
        };
        let behavior = behavior(self.seed, &delivery);
        let pending = self.log.begin(delivery);
        let (reply, reason) = match behavior {
            Behavior::Accept => {
                return Reaction::new(Reply::Status(200)).on_sent(|| pending.ok(()));
            }
            Behavior::Fail => (Reply::Status(500), "HTTP/1.1 500 Internal Server Error"),
            Behavior::Throttle => (
                Reply::With(429, "Retry-After", "1".to_owned()),
                "HTTP/1.1 429 Too Many Requests",
            ),
            Behavior::Redirect => (
                Reply::With(307, "Location", "/moved".to_owned()),
                "HTTP/1.1 307 Temporary Redirect",
            ),
            Behavior::Break => (Reply::CloseHalfWay, "the response was incomplete"),
            Behavior::Hang(time) => (Reply::CloseAfter(time), "there was no response"),
        };
        pending.failed(reason);
        Reaction::new(reply)
    }
}

impl DeliveryHandler {
    /// The message in a request. `None` if the request does not come from the subscription, as after a redirect.
    fn delivery(&self, request: &Request) -> Option<Delivery> {
        let header = |name: &str| request.headers.get(name);
        let partition = header("x-kb-partition")?.parse().ok()?;
        (request.path == "/hook").then_some(Delivery {
            subscription: self.subscription.to_owned(),
            partition: TopicPartition::new(header("x-kb-topic")?, partition),
            offset: Offset::new(header("x-kb-offset")?.parse().ok()?),
            value: decode(&request.body),
            attempt: header("x-kb-attempt")?.parse().ok()?,
        })
    }
}

fn behavior(seed: u64, delivery: &Delivery) -> Behavior {
    let mut hasher = DefaultHasher::new();
    let (partition, offset) = (delivery.partition.index(), delivery.offset);
    (seed, partition, offset, delivery.attempt).hash(&mut hasher);
    let number = hasher.finish();
    match number % 1_000 {
        0..100 => Behavior::Fail,
        100..140 => Behavior::Throttle,
        140..190 => Behavior::Redirect,
        190..240 => Behavior::Break,
        // Some responses take longer than the node waits. Each occupies one of its few open requests for that time.
        240 => Behavior::Hang(Duration::from_secs(60)),
        241..260 => Behavior::Hang(Duration::from_millis(number / 1_000 % 2_000)),
        _ => Behavior::Accept,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use flotilla_checker::history::{Action, ClientKind, ProcessNumber, RecordValue};
    use flotilla_harness::endpoint::serve;
    use flotilla_harness::http::{HttpError, HttpRequest, ask_once};
    use tokio::net::TcpListener;
    use tokio::task::JoinSet;

    use super::*;
    use crate::payload::encode;
    use crate::recorder::Recorder;

    const TIMEOUT: Duration = Duration::from_secs(10);

    fn delivery(offset: u64) -> Delivery {
        Delivery {
            subscription: "hook".to_owned(),
            partition: TopicPartition::new("orders", 3),
            offset: Offset::new(offset),
            value: Some(RecordValue::new(ProcessNumber::new(1), offset)),
            attempt: 1,
        }
    }

    /// The first message that gets such a response.
    fn message_for(is_wanted: impl Fn(Behavior) -> bool) -> Delivery {
        let mut deliveries = (0..).map(delivery);
        let found = deliveries.find(|delivery| is_wanted(behavior(7, delivery)));
        found.expect("every response has a message")
    }

    async fn send(address: &str, delivery: &Delivery) -> Result<u16, HttpError> {
        let request = HttpRequest::post("/hook", encode(delivery.value.unwrap()))
            .header("X-KB-Topic", "orders")
            .header("X-KB-Partition", "3")
            .header("X-KB-Offset", delivery.offset.to_string())
            .header("X-KB-Attempt", "1");
        Ok(ask_once(address, None, request, TIMEOUT).await?.status)
    }

    #[tokio::test]
    async fn only_a_complete_response_with_status_200_is_recorded_as_accepted() {
        let recorder = Recorder::new();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let handler = DeliveryHandler {
            subscription: "hook",
            seed: 7,
            log: recorder.process(ClientKind::Http),
        };
        let mut server = JoinSet::new();
        server.spawn(serve(listener, Arc::new(handler)));

        let accepted = message_for(|behavior| behavior == Behavior::Accept);
        let refused = message_for(|behavior| behavior == Behavior::Throttle);
        let broken = message_for(|behavior| behavior == Behavior::Break);
        assert_eq!(send(&address, &accepted).await.unwrap(), 200);
        assert_eq!(send(&address, &refused).await.unwrap(), 429);
        assert!(send(&address, &broken).await.is_err());

        let history = recorder.history();
        let recorded: Vec<_> = history
            .operations()
            .iter()
            .map(|operation| match &operation.action {
                Action::Delivery(call) => (call.request.clone(), call.outcome.ok().is_some()),
                other => panic!("{other:?}"),
            })
            .collect();
        assert_eq!(
            recorded,
            [(accepted, true), (refused, false), (broken, false)]
        );
    }
}
