//! Producers make transactions with one id, while copies of all earlier messages arrive again at any time.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_types::ProducerId;
use proptest::prelude::*;
use proptest::sample::Index;

use super::apply_test::{committed, ending, run, stage, step, the_id};
use super::{
    Decision, ParticipantStep, Participants, Producer, TransactionCommand, TransactionPhase,
    TransactionStatus,
};
use crate::groups::CoordinatorState;
use crate::groups::test_commands::group_id;
use crate::transaction::{TransactionNumber, Verdict};

#[derive(Clone, Debug)]
enum Event {
    /// A new process takes over.
    Init,
    /// The producer enlists the group, and sends an offset.
    Work,
    End {
        commits: bool,
        raises_epoch: bool,
    },
    Timeout,
    /// The coordinator sends the marker.
    Mark,
    Finish,
    Repeat(Index),
}

#[derive(Clone)]
enum Message {
    ToCoordinator(TransactionCommand),
    ToGroup((TransactionNumber, ProducerId), ParticipantStep),
}

#[derive(Default)]
struct World {
    state: CoordinatorState,
    sent: Vec<Message>,
    spare: u64,
    /// The beliefs of the latest process.
    producer: Option<Producer>,
    open: Option<TransactionNumber>,
    /// The transactions that their producers have asked to commit.
    wanted: BTreeSet<TransactionNumber>,
    verdicts: BTreeMap<TransactionNumber, Verdict>,
    /// The transactions with an offset, which is their number.
    staged: BTreeSet<TransactionNumber>,
    marked: BTreeSet<TransactionNumber>,
    producers: Vec<Producer>,
}

impl World {
    fn on(&mut self, event: &Event) {
        let id = the_id();
        match (event, self.producer) {
            (Event::Init, _) | (_, None) => {
                let command = TransactionCommand::Init {
                    id,
                    timeout_ms: 1,
                    current: None,
                    spare: None,
                };
                self.producer = self.send(command).map(|status| status.producer);
                self.open = None;
            }
            (Event::Work, Some(producer)) => self.work(producer),
            (
                &Event::End {
                    commits,
                    raises_epoch,
                },
                Some(producer),
            ) => self.end(producer, commits, raises_epoch),
            (Event::Timeout, _) => {
                if let Some(number) = self.open_number() {
                    let spare = None;
                    self.send(TransactionCommand::Abort { id, number, spare });
                }
            }
            (Event::Mark, _) => self.mark(),
            (Event::Finish, _) => {
                let numbers = self.marked.clone();
                self.send(TransactionCommand::Finish { numbers });
            }
            (Event::Repeat(index), _) => {
                let message = index.get(&self.sent).clone();
                self.deliver(message);
            }
        }
    }

    fn work(&mut self, producer: Producer) {
        let command = TransactionCommand::Enlist {
            id: the_id(),
            producer,
            participants: Participants {
                partitions: BTreeSet::new(),
                groups: BTreeSet::from([group_id("g")]),
            },
            finished: self.marked.last().copied(),
        };
        if let Some(number) = self.send(command).and_then(|status| status.number) {
            assert!(self.open.is_none_or(|open| open == number));
            assert!(self.verdicts.keys().all(|ended| *ended < number));
            self.open = Some(number);
            self.staged.insert(number);
            self.tell_group((number, producer.id), stage(number.get()));
        }
    }

    fn end(&mut self, producer: Producer, commits: bool, raises_epoch: bool) {
        let Some(number) = self.open.take() else {
            return;
        };
        let mut verdict = Verdict::Abort;
        if commits {
            verdict = Verdict::Commit;
            self.wanted.insert(number);
        }
        let command = TransactionCommand::Decide {
            id: the_id(),
            decision: Decision {
                producer,
                verdict,
                raises_epoch,
                number: (!raises_epoch).then_some(number),
            },
            spare: None,
        };
        self.producer = self.send(command).map(|status| status.producer);
        if self.producer.is_some() {
            assert_eq!(self.verdicts[&number], verdict, "a false response");
            self.mark();
        }
    }

    fn mark(&mut self) {
        if let Some(marker) = ending(&self.state) {
            self.marked.insert(marker.number);
            let mark = ParticipantStep::Mark(marker.verdict);
            self.tell_group((marker.number, marker.producer), mark);
        }
    }

    fn send(&mut self, command: TransactionCommand) -> Option<TransactionStatus> {
        let message = Message::ToCoordinator(command);
        self.sent.push(message.clone());
        self.deliver(message)
    }

    fn tell_group(&mut self, from: (TransactionNumber, ProducerId), what: ParticipantStep) {
        let message = Message::ToGroup(from, what);
        self.sent.push(message.clone());
        self.deliver(message);
    }

    fn deliver(&mut self, message: Message) -> Option<TransactionStatus> {
        let status = match message {
            Message::ToCoordinator(command) => self.propose(command),
            Message::ToGroup(from, what) => {
                let _ = step(&mut self.state, from, what);
                None
            }
        };
        self.check();
        status
    }

    fn propose(&mut self, mut command: TransactionCommand) -> Option<TransactionStatus> {
        if let TransactionCommand::Init { spare, .. } = &mut command {
            self.spare += 1;
            *spare = Some(ProducerId::new(self.spare));
        }
        let open = self.open_number();
        let decides = matches!(command, TransactionCommand::Decide { .. });
        let status = run(&mut self.state, command).ok().flatten();
        if decides && open.is_some() && open == self.open {
            assert_eq!(self.open_number(), open, "a late request has ended it");
        }
        status
    }

    fn open_number(&self) -> Option<TransactionNumber> {
        match &self.state.transactions().get(&the_id())?.phase {
            TransactionPhase::Open(open) => Some(open.number),
            TransactionPhase::Idle | TransactionPhase::Ending(..) => None,
        }
    }

    fn check(&mut self) {
        let transactions = self.state.transactions();
        if let Some(marker) = ending(&self.state) {
            let verdict = *self.verdicts.entry(marker.number).or_insert(marker.verdict);
            assert_eq!(verdict, marker.verdict, "a verdict has changed");
            assert_eq!(transactions.verdict_of(marker.number), Some(verdict));
            assert!(verdict == Verdict::Abort || self.wanted.contains(&marker.number));
        }
        let known = transactions.get(&the_id()).unwrap();
        let unfinished = known.transaction().map(|it| it.number);
        let mut ended = self.verdicts.keys();
        assert!(ended.all(|it| Some(*it) == unfinished || self.marked.contains(it)));

        if self.producers.last() != Some(&known.producer) {
            assert!(!self.producers.contains(&known.producer));
            self.producers.push(known.producer);
        }

        let mut stored = self.staged.intersection(&self.marked).collect::<Vec<_>>();
        stored.retain(|number| self.verdicts[*number] == Verdict::Commit);
        let expected = stored.last().map(|number| number.get());
        assert_eq!(committed(&self.state), expected);
        let group = self.state.group(&group_id("g"));
        let pending = group.map(|group| group.pending_transactions());
        let pending: Vec<_> = pending.unwrap_or_default().into_keys().collect();
        let waiting: Vec<_> = self.staged.difference(&self.marked).copied().collect();
        assert_eq!(pending, waiting);
    }
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        1 => Just(Event::Init),
        8 => Just(Event::Work),
        6 => any::<(bool, bool)>().prop_map(|(commits, raises_epoch)| Event::End { commits, raises_epoch }),
        1 => Just(Event::Timeout),
        3 => Just(Event::Mark),
        2 => Just(Event::Finish),
        8 => any::<Index>().prop_map(Event::Repeat),
    ]
}

proptest! {
    #[test]
    fn late_and_repeated_messages_change_no_transaction(events in prop::collection::vec(event(), 1..60)) {
        let mut world = World::default();
        for event in &events {
            world.on(event);
        }
    }
}
