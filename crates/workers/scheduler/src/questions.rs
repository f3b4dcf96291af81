//! Replies to the questions that list, find and cancel messages.

use std::collections::{BTreeMap, VecDeque};

use flotilla_client::{JobQuestion, Offset, PartitionIndex};
use flotilla_protocol::internal::v1::schedule_question::Question;
use flotilla_protocol::internal::v1::{ListWaiting, ScheduleAnswer, ScheduleQuestion};
use flotilla_protocol::v1;
use flotilla_types::TopicName;

use crate::index::{Added, Index};
use crate::rounds::scheduled_id;

/// Number of cancellations that are remembered, because a question can arrive twice.
const CANCELED_MAX: usize = 1_000;
/// Number of topics whose messages are counted separately in a reply.
const TOPICS_MAX: usize = 2_000;

/// How the dispatcher handles a question.
pub(crate) enum Reaction {
    Reply(ScheduleAnswer),
    /// Cancel the message, and reply when that is stored.
    Cancel(Offset, ScheduleAnswer),
    /// Read more of the log first.
    Wait,
}

#[derive(Default)]
pub(crate) struct Replies {
    canceled: VecDeque<(Offset, ScheduleAnswer)>,
}

impl Replies {
    /// A question that is late does not wait any longer.
    pub(crate) fn react(
        &self,
        index: &Index,
        partition: PartitionIndex,
        question: &JobQuestion,
        is_late: bool,
    ) -> Reaction {
        let question = ScheduleQuestion::from_bytes(question.question.clone());
        match question.and_then(|question| question.question) {
            Some(Question::List(list)) if index.next.get() < list.end && !is_late => Reaction::Wait,
            Some(Question::List(list)) => Reaction::Reply(self::list(index, partition, &list)),
            Some(Question::Find(offset)) => match index.find(Offset::new(offset)) {
                Some(found) => Reaction::Reply(one(partition, &found)),
                None => self.missing(index, Offset::new(offset), is_late),
            },
            Some(Question::Cancel(offset)) => match index.find(Offset::new(offset)) {
                Some(found) => Reaction::Cancel(found.id, one(partition, &found)),
                None => self.missing(index, Offset::new(offset), is_late),
            },
            None => Reaction::Reply(ScheduleAnswer::default()),
        }
    }

    fn missing(&self, index: &Index, id: Offset, is_late: bool) -> Reaction {
        if id >= index.next && !is_late {
            return Reaction::Wait;
        }
        let canceled = self.canceled.iter().find(|(canceled, _)| *canceled == id);
        Reaction::Reply(canceled.map(|(_, reply)| reply.clone()).unwrap_or_default())
    }

    pub(crate) fn note_canceled(&mut self, id: Offset, reply: ScheduleAnswer) {
        if self.canceled.len() == CANCELED_MAX {
            self.canceled.pop_front();
        }
        self.canceled.push_back((id, reply));
    }
}

/// The number of all waiting messages, without a topic.
pub(crate) fn total(index: &Index) -> ScheduleAnswer {
    ScheduleAnswer {
        waiting: BTreeMap::from([(String::new(), index.len() as u64)]),
        ..ScheduleAnswer::default()
    }
}

fn list(index: &Index, partition: PartitionIndex, list: &ListWaiting) -> ScheduleAnswer {
    let is_wanted = |topic: &TopicName| {
        let mut among = list.among.iter();
        (list.topic.is_empty() || topic.as_str() == list.topic)
            && (list.among.is_empty() || among.any(|name| name == topic.as_str()))
    };
    let limit = list.limit as usize;
    let (mut next, mut waiting, mut waiting_bytes) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
    let topics = index.counts().filter(|(topic, _)| is_wanted(topic));
    for (number, (topic, count)) in topics.enumerate() {
        next.extend(index.of_topic(topic).take(limit));
        // Further topics are counted together.
        let name = if number < TOPICS_MAX {
            topic.as_str()
        } else {
            ""
        };
        *waiting.entry(name.to_owned()).or_insert(0) += count as u64;
        *waiting_bytes.entry(name.to_owned()).or_insert(0) += index.bytes(topic);
    }
    next.sort_unstable();
    let found = next.into_iter().take(limit);
    let found = found.filter_map(|(_, id)| index.find(id));
    ScheduleAnswer {
        messages: found.map(|found| message(partition, &found)).collect(),
        waiting,
        waiting_bytes,
    }
}

fn one(partition: PartitionIndex, found: &Added) -> ScheduleAnswer {
    ScheduleAnswer {
        messages: vec![message(partition, found)],
        ..ScheduleAnswer::default()
    }
}

fn message(partition: PartitionIndex, found: &Added) -> v1::ScheduledMessage {
    v1::ScheduledMessage {
        scheduled_id: scheduled_id(partition, found.id),
        topic: found.topic.to_string(),
        due_ms: found.due_ms,
    }
}
