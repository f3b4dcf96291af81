//! State machines whose snapshot is their whole state, because it is small: the metadata and the coordinators.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use flotilla_state::groups::{CoordinatorCommand, CoordinatorState};
use flotilla_state::metadata::{MetadataCommand, MetadataState};
use flotilla_storage::{GroupLog, Row};
use flotilla_types::{LogIndex, Term, invariant};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::stored_membership;
use crate::log_store::{completion, wait};
use crate::rows::{APPLIED, Image};
use crate::type_config::{Payload, RaftLogId, Reply, StoredMembership};

/// A large image waits for one entry per this many of its bytes, so that the cost of an entry does not grow with the state.
const IMAGE_BYTES_PER_ENTRY: u64 = 1 << 10;

/// The functions that this module needs of such a state machine.
pub(crate) trait SmallState: Clone + Default + Send + 'static {
    /// The state that is published after each run of applied entries. It must be cheap to create if there are many
    /// entries.
    type View: Clone + PartialEq + Send + Sync + 'static;

    fn read(image: &[u8]) -> io::Result<Self>;
    fn write(&self) -> Vec<u8>;
    fn handle(&mut self, command: &[u8]) -> io::Result<Reply>;
    fn view(&self) -> Self::View;
}

impl SmallState for MetadataState {
    type View = Arc<Self>;

    fn read(image: &[u8]) -> io::Result<Self> {
        Self::decode(image).map_err(io::Error::other)
    }

    fn write(&self) -> Vec<u8> {
        self.encode()
    }

    fn handle(&mut self, command: &[u8]) -> io::Result<Reply> {
        let command = MetadataCommand::decode(command).map_err(io::Error::other)?;
        Ok(Reply::Metadata(Box::new(self.apply(&command).outcome)))
    }

    fn view(&self) -> Arc<Self> {
        Arc::new(self.clone())
    }
}

impl SmallState for CoordinatorState {
    /// The state is read in place, because there are many offset commits.
    type View = ();

    fn read(image: &[u8]) -> io::Result<Self> {
        Self::decode(image).map_err(io::Error::other)
    }

    fn write(&self) -> Vec<u8> {
        self.encode()
    }

    fn handle(&mut self, command: &[u8]) -> io::Result<Reply> {
        let command = CoordinatorCommand::decode(command).map_err(io::Error::other)?;
        Ok(Reply::Coordinator(Box::new(self.apply(&command))))
    }

    fn view(&self) {}
}

pub(crate) type MetadataCell = SmallCell<MetadataState>;
pub(crate) type CoordinatorCell = SmallCell<CoordinatorState>;

/// The state as of the last applied entry, shared by all readers on the node.
pub(crate) struct SmallCell<S: SmallState> {
    log: GroupLog,
    inner: Mutex<Inner<S>>,
    /// Held while the image is replaced. A task builds images, and the leader may send one at the same time. An
    /// older image must never replace a newer one.
    replacing: tokio::sync::Mutex<()>,
    published: watch::Sender<S::View>,
    applied_index: watch::Sender<u64>,
    /// The term of the last applied entry. A leader that has applied an entry of its own term has also applied
    /// everything that earlier leaders committed.
    applied_term: watch::Sender<Option<Term>>,
}

struct Inner<S> {
    applied: Option<RaftLogId>,
    membership: StoredMembership,
    state: S,
    /// The latest durable image. A follower that is too far behind receives it.
    image: Option<Image>,
}

impl<S: SmallState> SmallCell<S> {
    /// Reads the last image. Later entries are applied again when the group commits them.
    pub(crate) fn open(log: GroupLog) -> io::Result<Self> {
        let row = log.row(APPLIED).map_err(io::Error::other)?;
        let image = row
            .map(|bytes| Image::decode(Bytes::from(bytes)).map_err(io::Error::other))
            .transpose()?;
        let inner = match image {
            None => Inner {
                applied: None,
                membership: StoredMembership::default(),
                state: S::default(),
                image: None,
            },
            Some(image) => Inner {
                applied: image.applied,
                membership: image.membership.clone(),
                state: S::read(&image.state)?,
                image: Some(image),
            },
        };
        let (published, _) = watch::channel(inner.state.view());
        let (applied_term, _) = watch::channel(None);
        let (applied_index, _) = watch::channel(inner.applied.map_or(0, |id| id.index));
        Ok(Self {
            log,
            inner: Mutex::new(inner),
            replacing: tokio::sync::Mutex::default(),
            published,
            applied_index,
            applied_term,
        })
    }

    /// The last published view, and every change of it.
    pub(crate) fn watch(&self) -> watch::Receiver<S::View> {
        self.published.subscribe()
    }

    /// Changes whenever entries have been applied.
    pub(crate) fn watch_applied_index(&self) -> watch::Receiver<u64> {
        self.applied_index.subscribe()
    }

    /// Calls `at` with the state. No entry is applied during the call, so it must be short.
    pub(crate) fn look<T>(&self, at: impl FnOnce(&S) -> T) -> T {
        at(&self.inner.lock().state)
    }

    pub(crate) fn watch_applied_term(&self) -> watch::Receiver<Option<Term>> {
        self.applied_term.subscribe()
    }

    pub(crate) fn applied(&self) -> (Option<RaftLogId>, StoredMembership) {
        let inner = self.inner.lock();
        (inner.applied, inner.membership.clone())
    }

    /// The entry up to which an image should replace the log, if at least `entries` were applied since the last
    /// image. A large image needs more.
    pub(crate) fn image_due(&self, entries: u64) -> Option<LogIndex> {
        let inner = self.inner.lock();
        let imaged = inner.image.as_ref().and_then(|image| image.applied);
        let index = |id: Option<RaftLogId>| id.map_or(0, |id| id.index);
        let applied = index(inner.applied);
        let image_bytes = inner.image.as_ref().map_or(0, |image| image.state.len());
        let entries = entries.max(image_bytes as u64 / IMAGE_BYTES_PER_ENTRY);
        let is_due = applied.saturating_sub(index(imaged)) >= entries;
        is_due.then(|| LogIndex::new(applied))
    }

    pub(super) fn apply(&self, id: RaftLogId, payload: &Payload) -> io::Result<Reply> {
        let mut inner = self.inner.lock();
        inner.applied = Some(id);
        match payload {
            Payload::Blank => Ok(Reply::None),
            Payload::Membership(_) => {
                if let Some(membership) = stored_membership(id, payload) {
                    inner.membership = membership;
                }
                Ok(Reply::None)
            }
            Payload::Normal(command) => inner.state.handle(&command.0),
        }
    }

    pub(super) fn publish(&self) {
        let (view, applied) = {
            let inner = self.inner.lock();
            (inner.state.view(), inner.applied)
        };
        self.published.send_if_modified(|current| {
            let changed = *current != view;
            *current = view;
            changed
        });
        if let Some(applied) = applied {
            let before = self.applied_index.send_replace(applied.index);
            invariant!(
                3,
                before <= applied.index,
                "the applied index of group {} falls from {before} to {}",
                self.log.id(),
                applied.index
            );
            let term = Some(Term::new(applied.leader_id.term));
            self.applied_term.send_if_modified(|current| {
                let changed = *current != term;
                *current = term;
                changed
            });
            self.log.allow_sealing(LogIndex::new(applied.index), &[]);
        }
    }

    pub(super) async fn build_image(&self) -> io::Result<Image> {
        let _turn = self.replacing.lock().await;
        let image = self.save_applied().await?;
        self.inner.lock().image = Some(image.clone());
        Ok(image)
    }

    /// Makes the applied state durable, so that the next start begins with it. The log is not affected.
    pub(crate) async fn persist(&self) -> io::Result<()> {
        let _turn = self.replacing.lock().await;
        self.save_applied().await.map(drop)
    }

    async fn save_applied(&self) -> io::Result<Image> {
        let image = {
            let inner = self.inner.lock();
            Image {
                applied: inner.applied,
                membership: inner.membership.clone(),
                state: inner.state.write().into(),
            }
        };
        // An image does not depend on entries that are not in the log, so storage does not wait for them.
        let last = self.log.bounds().last.map(|id| id.index);
        let applied = image.applied.map(|id| LogIndex::new(id.index));
        let after = applied.filter(|applied| Some(*applied) <= last);
        self.save(&image, after).await?;
        Ok(image)
    }

    pub(super) fn snapshot_index(&self) -> Option<u64> {
        let inner = self.inner.lock();
        inner.image.as_ref()?.applied.map(|id| id.index)
    }

    pub(super) fn current_image(&self) -> Option<Image> {
        self.inner.lock().image.clone()
    }

    pub(super) async fn install(&self, image: Image) -> io::Result<()> {
        let state = S::read(&image.state)?;
        let _turn = self.replacing.lock().await;
        // The image comes from the leader and is ahead of the log of this node, so it waits for no entry.
        self.save(&image, None).await?;
        {
            let mut inner = self.inner.lock();
            inner.applied = image.applied;
            inner.membership = image.membership.clone();
            inner.state = state;
            inner.image = Some(image);
        }
        self.publish();
        Ok(())
    }

    async fn save(&self, image: &Image, after: Option<LogIndex>) -> io::Result<()> {
        let (done, durable) = completion();
        let rows = vec![Row::Put {
            key: APPLIED.to_vec(),
            value: image.encode(),
        }];
        self.log.write_rows(after, rows, Some(done));
        wait(durable).await
    }
}
