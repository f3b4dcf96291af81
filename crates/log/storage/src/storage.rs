//! The store of one node: opening, access to groups, health, closing.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flotilla_types::{ClusterId, Lineage, NodeId, RaftGroupId};
use parking_lot::Mutex;

use crate::config::StorageConfig;
use crate::engine::Engine;
use crate::entry::Completion;
use crate::error::{OpenError, StorageError};
use crate::group::GroupLog;
use crate::health::damage::DamageListener;
use crate::health::dead_space::DeadSpace;
use crate::health::sealing_failures::SealingError;
use crate::health::usage::Usage;
use crate::health::write_pressure::{PressureListener, WritePressure};
use crate::identity::Identity;
use crate::retention::{Retention, RunClass};
use crate::seams::{Seams, Worker};
use crate::tables::{Change, Durability, RowFamily, keys, values};
use crate::workers::Workers;
use crate::{holes, open};

/// A handle to the store of one data directory. It is cheap to clone.
///
/// If a store is dropped without [`Storage::close`], no acknowledged data is lost, but its threads continue and
/// keep the directory locked until the process ends.
#[derive(Clone)]
pub struct Storage {
    pub(crate) engine: Arc<Engine>,
    workers: Arc<Mutex<Workers>>,
}

impl Storage {
    /// Locks the directory, recovers its data and starts the threads. Waits for the disk.
    pub fn open(config: StorageConfig, seams: Seams) -> Result<Self, OpenError> {
        let (engine, writer) = open::open(config, &seams)?;
        let workers = Workers::start(&engine, writer, seams.threads)?;
        Ok(Self {
            engine,
            workers: Arc::new(Mutex::new(workers)),
        })
    }

    /// Locks the directory and reads it, without changing or creating a file. Returns `None` if it contains no store.
    /// Changes through the returned store are discarded, and complete only when it is closed.
    pub fn open_read_only(config: StorageConfig) -> Result<Option<Self>, OpenError> {
        // Other errors are reported by the attempt to open it.
        if matches!(config.data_dir.join("tables").try_exists(), Ok(false)) {
            return Ok(None);
        }
        Self::open(config, Seams::read_only()).map(Some)
    }

    /// The owner of the directory, or `None` if the directory is new.
    pub fn identity(&self) -> Option<Identity> {
        self.engine.identity.lock().clone()
    }

    /// Makes a new directory the property of this node, or adds this start to the starts of its owner. Durable when
    /// it returns.
    pub fn adopt_identity(
        &self,
        cluster: ClusterId,
        node: NodeId,
    ) -> Result<Identity, StorageError> {
        let mut identity = self.engine.identity.lock();
        let lineage = match identity.as_ref() {
            None => Lineage::first(self.engine.random),
            Some(found) if (found.cluster, found.node) == (cluster, node) => {
                found.lineage.clone().started_again(self.engine.random)
            }
            Some(found) => {
                return Err(StorageError::ForeignDirectory {
                    found: found.clone(),
                });
            }
        };
        let adopted = Identity {
            cluster,
            node,
            lineage,
        };
        self.store_identity(&adopted)?;
        Ok(identity.insert(adopted).clone())
    }

    /// Replaces the starts of the owner. Durable when it returns.
    pub fn store_lineage(&self, lineage: Lineage) -> Result<(), StorageError> {
        let mut identity = self.engine.identity.lock();
        let Some(found) = identity.as_mut() else {
            return Ok(());
        };
        if lineage != found.lineage {
            let changed = Identity {
                lineage,
                ..found.clone()
            };
            self.store_identity(&changed)?;
            *found = changed;
        }
        Ok(())
    }

    fn store_identity(&self, identity: &Identity) -> Result<(), StorageError> {
        let value = values::encode_identity(identity);
        let change = Change::Put(RowFamily::System, keys::identity(), value);
        Ok(self.engine.tables.write(&[change], Durability::Synced)?)
    }

    /// The log and the rows of a group. A group exists from its first vote or entry on.
    pub fn group(&self, id: RaftGroupId) -> Result<GroupLog, StorageError> {
        let sealed = {
            let mut groups = self.engine.groups.lock();
            if groups.removed.contains(&id) {
                return Err(StorageError::Removed(id));
            }
            groups.open(id)
        };
        match sealed.missing() {
            Some(index) => Err(StorageError::MissingEntry { group: id, index }),
            None => Ok(GroupLog::new(Arc::clone(&self.engine), sealed)),
        }
    }

    /// Lets [`Self::group`] open a group of which segments were missing at the start. It stays damaged.
    pub fn accept_lost_segments(&self, id: RaftGroupId) {
        if let Some(log) = self.engine.sealed_log(id) {
            holes::accept_lost_files(&self.engine, &log);
        }
    }

    /// Lets groups share segments from now on, also after a restart. Releases up to 0.3.0 then refuse the directory.
    pub fn enable_shared_segments(&self) {
        self.engine
            .may_share_segments
            .store(true, Ordering::Relaxed);
    }

    /// Replaces the hints for all groups. Only groups with a similar retention share a segment.
    pub fn set_retentions(&self, retentions: impl IntoIterator<Item = (RaftGroupId, Retention)>) {
        let classes = retentions
            .into_iter()
            .map(|(group, retention)| (group, RunClass::of(retention)));
        *self.engine.classes.lock() = classes.collect();
    }

    /// Starts to write the entries of [`GroupLog::append_deferred`]. Never waits for the disk.
    pub fn start_write(&self) {
        self.engine.journal.start_write();
    }

    /// Says how long a write takes anyway, because it must reach another node. The journal then makes one small write in this time,
    /// on average, so a client that waits for each of its writes is not delayed.
    pub fn set_round_trip(&self, round_trip: Duration) {
        let interval = round_trip.min(self.engine.config.sync_interval_max);
        self.engine.journal.set_sync_interval(interval);
    }

    /// Sets the callback that runs after all completions of one journal write, and replaces an earlier one. It runs on
    /// the thread of the writer and must not block. A completion with an error may not be followed by a call.
    pub fn on_completed(&self, callback: Box<dyn Fn() + Send>) {
        self.engine.journal.on_completed(callback);
    }

    /// Whether the group was permanently removed.
    pub fn is_removed(&self, id: RaftGroupId) -> bool {
        self.engine.groups.lock().removed.contains(&id)
    }

    /// Every group that has stored state and was not removed.
    pub fn groups(&self) -> Vec<RaftGroupId> {
        self.engine.group_ids()
    }

    /// Permanently removes a group. Its number is never used again. The removal is durable when `done` is called.
    /// The data is deleted in the background.
    pub fn remove_group(&self, id: RaftGroupId, done: Completion) {
        self.engine.remove_group(id, done);
    }

    /// Makes the log of a group empty, as if it had never had an entry. Its entries, its purge point and its rows
    /// are deleted, and the log begins at 0 or 1 again. The vote remains, because a replica votes once per term. A
    /// reset also reopens a group with damaged or missing entries.
    ///
    /// Handles see an empty log immediately, but they see the old rows until `done` is called. Then the reset is
    /// durable. After a crash before that, the group is either unchanged or completely reset. The users of the
    /// group must have stopped: anything that they append, apply or store afterwards would belong to the new log.
    pub fn reset_group(&self, id: RaftGroupId, done: Completion) {
        self.engine.reset_group(id, done);
    }

    /// Registers a callback for groups with damaged or missing entries. It is called once per group until the group
    /// is reset, and immediately for damage that is already known. The rest of the node is not affected, but this
    /// replica must neither vote nor acknowledge until it is rebuilt.
    ///
    /// The callback runs where the damage was found: in a read, in the sealer, in the scrub or at startup. It must
    /// not block.
    pub fn on_damage(&self, callback: DamageListener) {
        self.engine.damage.listen(callback);
    }

    /// The groups with reported damage that were not reset since then.
    pub fn damaged_groups(&self) -> Vec<RaftGroupId> {
        self.engine.damage.groups()
    }

    /// The groups that the scrub has skipped, because reading them failed again and again.
    pub fn unreadable_groups(&self) -> Vec<RaftGroupId> {
        self.engine.scrub.skipped.lock().iter().copied().collect()
    }

    pub fn usage(&self) -> Usage {
        self.engine.usage()
    }

    /// The space that deleted entries still occupy, as of the last measurement. The call is cheap.
    pub fn dead_space(&self) -> DeadSpace {
        *self.engine.dead_space.lock()
    }

    /// How much longer than [`StorageConfig::erase_within`] deleted entries may have been in files. Normally zero.
    pub fn erasure_delay(&self) -> Duration {
        *self.engine.erasure_delay.lock()
    }

    /// Whether there is enough space for records of producers.
    pub fn accepts_writes(&self) -> bool {
        self.write_pressure() == WritePressure::None
    }

    /// The free space beyond twice the reserve, as of the last measurement.
    pub fn spare_bytes(&self) -> u64 {
        let kept_bytes = self.engine.config.disk_reserve_bytes.saturating_mul(2);
        self.engine.space.free_bytes().saturating_sub(kept_bytes)
    }

    /// Whether the disk has space for this many bytes, beside what is reserved.
    pub fn has_room_for(&self, bytes: u64) -> bool {
        let reserve_bytes = self.engine.config.disk_reserve_bytes;
        let needed_bytes = bytes.saturating_add(reserve_bytes);
        self.engine.space.has_room_for(needed_bytes)
    }

    /// The reason for which producers must wait, if there is one. The call is cheap. The condition ends without
    /// further action of the caller.
    ///
    /// While producers wait, the journal stays within twice its limit, provided that their requests in flight are
    /// smaller than a third of the limit. Data from other sources (votes, replication to followers) does not wait
    /// and may exceed this size.
    pub fn write_pressure(&self) -> WritePressure {
        self.engine.pressure.present()
    }

    /// The data directory or that of the journal, if its disk is too full for records, and the free bytes of that disk.
    pub fn full_directory(&self) -> Option<(&Path, u64)> {
        self.engine.space.full_directory()
    }

    /// How long producers have had to wait without interruption. Zero if they need not wait.
    pub fn no_room_for(&self) -> Duration {
        self.engine.pressure.pressed_for()
    }

    /// Calls the callback with the current write pressure immediately, and then with every change. It runs under a
    /// lock: it must neither block nor call the store.
    pub fn on_write_pressure(&self, callback: PressureListener) {
        self.engine.pressure.listen(callback);
    }

    /// Registers a callback for a failure after which the node must stop. It is called once, immediately if storage
    /// has already failed.
    pub fn on_failure(&self, callback: Box<dyn FnOnce(&StorageError) + Send>) {
        self.engine.failure.listen(callback);
    }

    /// Since when sealing has been failing, and why. `None` if it works. No data is lost while sealing fails, but
    /// the journal grows, and eventually producers must wait.
    pub fn sealing_trouble(&self) -> Option<SealingError> {
        self.engine.sealing_trouble()
    }

    /// How long the oldest unfinished write has been waiting. Zero if there is none.
    pub fn stalled_for(&self) -> Duration {
        self.engine.stalled_for()
    }

    /// How long the disk has been slow: the total duration of the last journal writes if each of them took longer
    /// than 200 ms, otherwise zero. The value is discarded ten seconds after the last write.
    pub fn slow_for(&self) -> Duration {
        self.engine.journal.slow_for()
    }

    /// By how much the last journal write, or the one in progress, has exceeded 200 ms.
    pub fn write_delay(&self) -> Duration {
        self.engine.journal.write_delay()
    }

    /// Makes everything durable, ends the threads and unlocks the directory. Waits for the disk. Every later change
    /// fails with [`StorageError::Closed`].
    pub fn close(&self) {
        self.workers.lock().stop(&self.engine);
    }

    /// Does the work that the threads would do now, and returns whether there was any. For stores that were opened
    /// with [`Threads::Stepped`](crate::Threads::Stepped). Other stores have nothing to do here.
    pub fn step(&self) -> bool {
        let mut workers = self.workers.lock();
        let step = |worker| workers.step(worker);
        Worker::ALL.map(step).contains(&true)
    }

    /// Like [`Self::step`], but for one of the workers.
    pub fn step_worker(&self, worker: Worker) -> bool {
        self.workers.lock().step(worker)
    }
}
