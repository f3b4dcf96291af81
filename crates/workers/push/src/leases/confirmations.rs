//! Holds back the responses to settlements and other changes until their outcomes are saved.

use flotilla_local::QueueReply;
use flotilla_types::Defect;

use crate::backlog::{Backlog, Operation};

#[derive(Default)]
pub(crate) struct Confirmations {
    waiting: Vec<Confirmation>,
}

struct Confirmation {
    response: Box<dyn PendingResponse>,
    /// The dead letters that are still being written.
    letters: Vec<Operation>,
    /// The number of the latest event on which the response depends.
    event: u64,
}

trait PendingResponse: Send + Sync {
    fn is_closed(&self) -> bool;
    fn send(self: Box<Self>);
}

impl<T: Send + Sync> PendingResponse for (QueueReply<T>, T) {
    fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    fn send(self: Box<Self>) {
        let (reply, response) = *self;
        // Fails if the caller has gone.
        let _ = reply.send(Ok(response));
    }
}

impl Confirmations {
    /// The response depends on all events so far: a repeated settlement reports what an earlier one has done.
    pub(crate) fn add<T: Send + Sync + 'static>(
        &mut self,
        response: T,
        reply: QueueReply<T>,
        letters: Vec<Operation>,
        backlog: &Backlog,
    ) {
        self.waiting.push(Confirmation {
            response: Box::new((reply, response)),
            letters,
            event: backlog.progress().noted(),
        });
    }

    /// Sends the responses that wait for nothing more, and drops those whose workers have gone.
    pub(crate) fn send_saved(&mut self, backlog: &Backlog) {
        let ready = self.waiting.extract_if(.., |confirmation| {
            confirmation.response.is_closed() || confirmation.is_saved(backlog)
        });
        for confirmation in ready {
            confirmation.response.send();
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
