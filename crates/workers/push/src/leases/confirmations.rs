//! Holds back the responses to settlements until their outcomes are saved.

use flotilla_local::QueueReply;
use flotilla_protocol::v1;
use flotilla_types::Defect;

use crate::backlog::{Backlog, Operation};

#[derive(Default)]
pub(crate) struct Confirmations {
    waiting: Vec<Confirmation>,
}

struct Confirmation {
    response: v1::SettleResponse,
    reply: QueueReply<v1::SettleResponse>,
    /// The dead letters that are still being written.
    letters: Vec<Operation>,
    /// The number of the latest event on which the response depends.
    event: u64,
}

impl Confirmations {
    /// The response depends on all events so far: a repeated settlement reports what an earlier one has done.
    pub(crate) fn add(
        &mut self,
        response: v1::SettleResponse,
        reply: QueueReply<v1::SettleResponse>,
        letters: Vec<Operation>,
        backlog: &Backlog,
    ) {
        self.waiting.push(Confirmation {
            response,
            reply,
            letters,
            event: backlog.progress().noted(),
        });
    }

    /// Sends the responses that wait for nothing more, and drops those whose workers have gone.
    pub(crate) fn send_saved(&mut self, backlog: &Backlog) {
        let ready = self.waiting.extract_if(.., |confirmation| {
            confirmation.reply.is_closed() || confirmation.is_saved(backlog)
        });
        for confirmation in ready {
            // Fails if the worker has gone.
            let _ = confirmation.reply.send(Ok(confirmation.response));
        }
    }
}

impl Confirmation {
    fn is_saved(&mut self, backlog: &Backlog) -> bool {
        while self
            .letters
            .pop_if(|letter| !backlog.is_current(*letter))
            .is_some()
        {
            // A further event has finished the message.
            self.event = backlog.progress().noted();
        }
        let is_saved =
            self.event <= backlog.progress().saved() || Defect::ConfirmUnsaved.is_planted();
        self.letters.is_empty() && is_saved
    }
}
