//! Exchanges greetings with a peer that has connected to this node.

use std::time::Duration;

use flotilla_protocol::internal::Hello;
use flotilla_storage::Storage;
use flotilla_types::NodeId;

use super::frame::FrameKind;
use super::hello::{Credentials, Farewell, HelloError};
use super::inquiry;
use super::link::Links;
use super::trust;
use super::wire::{Reader, WireError, Writer};

pub(super) struct Reception<'a> {
    pub(super) credentials: &'a Credentials,
    pub(super) links: &'a Links,
    pub(super) storage: &'a Storage,
    /// A peer that has responded within this time is running.
    pub(super) silence_timeout: Duration,
}

impl Reception<'_> {
    /// Returns the greeting of the node that has connected, or `None` if it was refused.
    pub(super) async fn greet(
        &self,
        proven: Option<NodeId>,
        reader: &mut Reader,
        writer: &mut Writer,
    ) -> Result<Option<Hello>, WireError> {
        if !reader.preface().await? {
            return Ok(None);
        }
        let greeting = reader.greeting().await?;
        let greeting = match greeting {
            Some(first) if first.kind == FrameKind::Hello => first,
            Some(first) if first.kind == FrameKind::Inquiry => {
                let founding = self.credentials.affiliation.founding();
                inquiry::respond(self.storage, founding, &first, writer).await?;
                return Ok(None);
            }
            _ => return Ok(None),
        };
        let checked = self.credentials.check(greeting.body, proven);
        match checked.and_then(|hello| self.refuse_second_process(hello)) {
            Ok(hello) => {
                self.accept(&hello);
                writer.send(self.credentials.hello().into()).await?;
                Ok(Some(hello))
            }
            Err(error) => {
                tracing::debug!(%error, "refused the connection of a peer");
                if let HelloError::OtherFounding { node, .. } = error
                    && self.links.get(node).is_none()
                {
                    trust::note_foreign_caller(&self.links.conditions, node, &error.to_string());
                }
                writer.send(Farewell::from(&error).encode().into()).await?;
                Ok(None)
            }
        }
    }

    /// A node with an empty disk takes the place of the earlier node with its ID. That node must be gone.
    fn refuse_second_process(&self, hello: Hello) -> Result<Hello, HelloError> {
        let link = self.links.get(hello.node);
        let running = link
            .filter(|link| link.is_responding(self.silence_timeout))
            .and_then(|link| link.control.greeting());
        let own = hello.lineage.current();
        let is_other = |running: Hello| !running.lineage.current().is_same_process(own);
        if hello.awaits_admission && running.is_some_and(is_other) {
            return Err(HelloError::AlreadyRunning { node: hello.node });
        }
        Ok(hello)
    }

    fn accept(&self, hello: &Hello) {
        self.credentials.accept(hello);
        let is_connected = self.links.get(hello.node).is_some_and(|link| link.is_up());
        // Nodes of an earlier release announce no addresses.
        if hello.addresses.is_empty() && !is_connected {
            self.credentials.addresses.fall_back(hello.node);
        }
    }
}
