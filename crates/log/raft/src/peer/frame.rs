//! The frames on a connection between two nodes.
//!
//! ```text
//! 0        4      5        9        17          25
//! length   kind   group    request  append      body
//! u32      u8     u32      id u64   stream u64  (length bytes)
//! ```
//!
//! A response repeats the field `append stream` of its request. A follower uses its two highest bits to say when it needs the
//! commit position. Earlier releases ignore this field of a response, and never set these bits.

use bytes::{Buf, BufMut, Bytes};
use flotilla_protocol::Pieces;
use flotilla_types::RaftGroupId;

use crate::codec::DecodeError;

pub(crate) const HEADER_BYTES: usize = 25;
/// In the response to an append: no reader waits at this replica, so the next commit position may be late.
const UNHURRIED: u64 = 1 << 63;
/// In a response without a request: a reader has begun to wait at a replica that was unhurried.
const READER_WAITS: u64 = 1 << 62;

/// The type of a frame. The numbers are part of the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum FrameKind {
    Heartbeat = 1,
    Append = 2,
    Vote = 3,
    PreVote = 4,
    TransferLeader = 5,
    Reply = 6,
    /// The replica on the sending node asks to be removed from the group.
    Expel = 7,
    /// The replica on the sending node asks to be added to the group again.
    Readmit = 8,
    /// Checks whether the peer responds.
    Ping = 9,
    /// The sender claims that groups that it leads are idle.
    Quiesce = 10,
    /// Identifies the sender. The first frame in each direction.
    Hello = 11,
    /// Sent instead of a greeting: the reason why the connection is refused. It is the last frame.
    Farewell = 12,
    /// The start of a snapshot, with its metadata.
    SnapshotHead = 13,
    /// A part of the snapshot image.
    SnapshotPiece = 14,
    /// The end of a snapshot. The response says whether it was installed.
    SnapshotEnd = 15,
    /// An append without entries, which contains only the commit position.
    Commit = 16,
    /// Sent instead of a greeting, by a survivor of a lost majority. Its response is the last frame.
    Inquiry = 32,
}

impl FrameKind {
    /// Whether the frame may wait, so that it can be written together with others.
    pub(crate) const fn can_wait(self) -> bool {
        matches!(self, Self::Heartbeat)
    }

    fn decode(value: u8) -> Result<Self, DecodeError> {
        Ok(match value {
            1 => Self::Heartbeat,
            2 => Self::Append,
            3 => Self::Vote,
            4 => Self::PreVote,
            5 => Self::TransferLeader,
            6 => Self::Reply,
            7 => Self::Expel,
            8 => Self::Readmit,
            9 => Self::Ping,
            10 => Self::Quiesce,
            11 => Self::Hello,
            12 => Self::Farewell,
            13 => Self::SnapshotHead,
            14 => Self::SnapshotPiece,
            15 => Self::SnapshotEnd,
            16 => Self::Commit,
            32 => Self::Inquiry,
            _ => {
                return Err(DecodeError::Unknown {
                    what: "the type of a frame",
                    value: value.into(),
                });
            }
        })
    }
}

/// A received request, or the response with the same request ID. In a frame to be sent, the body consists of
/// pieces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Frame<B = Bytes> {
    pub(crate) kind: FrameKind,
    pub(crate) group: RaftGroupId,
    pub(crate) request: u64,
    /// The run of appends to which an append belongs. Entries of an abandoned run are dropped.
    pub(crate) append_stream: u64,
    /// The frame need not be sent immediately. This is not transmitted: the receiver knows it from the type of the
    /// request.
    pub(crate) can_wait: bool,
    pub(crate) body: B,
}

/// A frame to be sent.
pub(crate) type OutgoingFrame = Frame<Pieces>;

/// A frame whose body has not been read yet.
pub(crate) struct Header {
    frame: Frame<()>,
    pub(crate) body_bytes: usize,
}

impl Header {
    /// `bytes` must contain the whole header.
    pub(crate) fn decode(bytes: &mut impl Buf) -> Result<Self, DecodeError> {
        let body_bytes = bytes.get_u32() as usize;
        let kind = FrameKind::decode(bytes.get_u8())?;
        let frame = Frame {
            kind,
            group: RaftGroupId::new(bytes.get_u32()),
            request: bytes.get_u64(),
            append_stream: bytes.get_u64(),
            can_wait: kind.can_wait(),
            body: (),
        };
        Ok(Self { frame, body_bytes })
    }

    pub(crate) fn with_body(self, body: Bytes) -> Frame {
        self.frame.with(body)
    }
}

impl<B> Frame<B> {
    fn with<Other>(&self, body: Other) -> Frame<Other> {
        Frame {
            kind: self.kind,
            group: self.group,
            request: self.request,
            append_stream: self.append_stream,
            can_wait: self.can_wait,
            body,
        }
    }
}

impl Frame {
    pub(crate) fn reply_to(&self, body: Bytes) -> OutgoingFrame {
        Frame {
            kind: FrameKind::Reply,
            // A leader may wait for the response to renew its lease.
            can_wait: self.kind == FrameKind::Commit,
            ..self.with(body.into())
        }
    }

    pub(crate) const fn is_unhurried(&self) -> bool {
        self.append_stream & UNHURRIED != 0
    }

    pub(crate) const fn announces_reader(&self) -> bool {
        self.append_stream & READER_WAITS != 0
    }

    /// The frame without its body, to address the response.
    pub(crate) fn address(&self) -> Self {
        self.with(Bytes::new())
    }
}

impl OutgoingFrame {
    /// A frame that belongs to no group and needs no response.
    pub(crate) fn notice(kind: FrameKind, body: impl Into<Pieces>) -> Self {
        Frame {
            kind,
            group: RaftGroupId::METADATA,
            request: 0,
            append_stream: 0,
            can_wait: false,
            body: body.into(),
        }
    }

    /// Asks the leader for the commit positions that it holds back. No request has the ID of a notice.
    pub(crate) fn reader_announcement(group: RaftGroupId) -> Self {
        Self {
            group,
            append_stream: READER_WAITS,
            ..Self::notice(FrameKind::Reply, Bytes::new())
        }
    }

    /// Allows the leader to hold back the next commit position.
    pub(crate) const fn set_unhurried(&mut self) {
        self.append_stream |= UNHURRIED;
    }

    pub(crate) fn put_header(&self, out: &mut impl BufMut) {
        out.put_u32(self.body.len() as u32);
        out.put_u8(self.kind as u8);
        out.put_u32(self.group.get());
        out.put_u64(self.request);
        out.put_u64(self.append_stream);
    }
}
