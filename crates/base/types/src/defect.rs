//! Defects that can be injected, one at a time, to check that the tests detect them.
//!
//! Only builds with the feature `planted-defects` support them. `tests/sim` and `jepsen/defects` use that
//! feature. In all other builds [`Defect::is_planted`] is `false` at compile time.

#[cfg(feature = "planted-defects")]
use std::sync::atomic::{AtomicUsize, Ordering};

macro_rules! defects {
    ($($(#[$doc:meta])* $defect:ident = $name:literal,)*) => {
        /// A defect that can be injected into a broker.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Defect {
            $($(#[$doc])* $defect,)*
        }

        impl Defect {
            pub const ALL: &[Self] = &[$(Self::$defect,)*];

            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$defect => $name,)*
                }
            }
        }
    };
}

defects! {
    /// The journal is written but not synced.
    SkipSync = "skip-sync",
    /// Entries count as durable as soon as they are passed to the journal.
    AcknowledgeBeforeSync = "acknowledge-before-sync",
    /// A vote is granted but never stored.
    VoteNotStored = "vote-not-stored",
    /// A vote is granted before it is durable.
    VoteBeforeSync = "vote-before-sync",
    /// The leader acknowledges a batch when it proposes it, before any follower has it.
    AcknowledgeAtPropose = "acknowledge-at-propose",
    /// A leader serves reads without checking that it is still the leader.
    StaleRead = "stale-read",
    /// A restart loses the last sequence numbers of producers.
    ForgetProducers = "forget-producers",
    /// A restart loses message ids.
    ForgetMessageIds = "forget-message-ids",
    /// A restart loses the fencing of job owners.
    ForgetOwners = "forget-owners",
    /// A restart loses the committed offsets of consumer groups.
    ForgetOffsets = "forget-offsets",
    /// A restart loses the number of fencing tokens that were issued.
    ForgetTokens = "forget-tokens",
    /// Batches that the state machine rejected can be fetched.
    ServeRejected = "serve-rejected",
    /// The state machine accepts a batch with any base offset.
    TakeAnyOffset = "take-any-offset",
    /// A retried batch is appended again.
    AppendDuplicates = "append-duplicates",
    /// A follower that was offline gets only the latest state, and so skips records that are retained.
    SnapshotOfLatest = "snapshot-of-latest",
    /// Entries are moved from the journal to segments before they are committed.
    SealUncommitted = "seal-uncommitted",
    /// A rewritten segment replaces its sources without a stored list of its runs, so that a restart loses them.
    RewriteUnlisted = "rewrite-unlisted",
    /// A member can commit offsets of a partition that has been reassigned.
    CommitUnfenced = "commit-unfenced",
    /// A late request ends the next transaction of its producer.
    EndAnyTransaction = "end-any-transaction",
    /// A marker that could not be stored is not sent again.
    FinishBeforeMarkers = "finish-before-markers",
    /// An abort commits the offsets of its transaction.
    CommitAbortedOffsets = "commit-aborted-offsets",
    /// The next owner of a job gets the same token as the previous one.
    ReuseToken = "reuse-token",
    /// An owner can still append after a later owner has fenced it.
    IgnoreFence = "ignore-fence",
    /// Compaction removes deletions at once, so that consumers miss them.
    DropDeletions = "drop-deletions",
    /// Readers of committed records get aborted batches.
    ServeAborted = "serve-aborted",
    /// The last stable offset passes open transactions.
    ServeOpen = "serve-open",
    /// A batch is appended after the marker of its transaction.
    AppendAfterMarker = "append-after-marker",
    /// A restart loses the open transactions of partitions.
    ForgetTransactions = "forget-transactions",
    /// Compaction treats aborted records like committed ones.
    CompactAborted = "compact-aborted",
    /// A conditional append ignores its condition.
    IgnoreExpectedOffset = "ignore-expected-offset",
    /// A leader appends the later batches of a stream after it has refused an earlier one.
    OvertakeRefused = "overtake-refused",
    /// A node accepts a peer whose data belongs to another cluster with the same name.
    ForeignClusterAccepted = "foreign-cluster-accepted",
    /// A node whose disk was wiped votes and acknowledges at once, without admission and rebuild.
    EmptyDiskVotes = "empty-disk-votes",
    /// A data directory that is declared to be an old copy is used as it is.
    OldCopyTrusted = "old-copy-trusted",
    /// A node with an empty disk that starts before the others forms a cluster without a majority.
    FormClusterAlone = "form-cluster-alone",
    /// A read is confirmed by a response that arrives after it, although the request was sent before.
    LateResponseConfirms = "late-response-confirms",
    /// A leader stays while its followers respond, even if no entry reaches them.
    LeadWithoutCommits = "lead-without-commits",
    /// Followers keep a leader to which they cannot connect.
    FollowUnreachable = "follow-unreachable",
    /// Leases do not grow with the round trips.
    FixedLease = "fixed-lease",
    /// A candidate starts a new election before a slow disk has stored the votes of the last.
    FixedElectionTimeout = "fixed-election-timeout",
    /// Followers keep a leader for as long as its process runs, however little processor time it gets.
    KeepStarvedLeader = "keep-starved-leader",
    /// A follower takes its own pause for silence of the leader.
    BlameLeaderForPause = "blame-leader-for-pause",
    /// A node waits until its log is read.
    BlockOnLog = "block-on-log",
    /// A queue confirms an acceptance before it is saved.
    ConfirmUnsaved = "confirm-unsaved",
    /// A queue finishes a message whose lease has expired.
    DropExpired = "drop-expired",
    /// A queue leases the next message of a key while the one before it is leased.
    LeaseKeyTwice = "lease-key-twice",
}

/// The injected defect, counted from 1, or 0 for none.
#[cfg(feature = "planted-defects")]
static PLANTED: AtomicUsize = AtomicUsize::new(0);

impl Defect {
    /// Finds a defect by its name.
    pub fn parse(name: &str) -> Option<Self> {
        let mut all = Self::ALL.iter().copied();
        all.find(|defect| defect.name() == name)
    }

    /// Enables the defect in this process.
    #[cfg(feature = "planted-defects")]
    pub fn plant(self) {
        PLANTED.store(self as usize + 1, Ordering::SeqCst);
    }

    #[cfg(feature = "planted-defects")]
    pub fn is_planted(self) -> bool {
        PLANTED.load(Ordering::Relaxed) == self as usize + 1
    }

    #[cfg(not(feature = "planted-defects"))]
    pub const fn is_planted(self) -> bool {
        false
    }
}
