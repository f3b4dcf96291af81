//! The bodies of the commands of transactions.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use flotilla_batch::RecordBatch;
use flotilla_types::{ProducerEpoch, ProducerId};
use minicbor::{Decode, Encode};

use crate::partition::{FirstSequence, TransactionalAppend};
use crate::transaction::{Marker, TransactionNumber, Verdict};
use crate::{DecodeError, wire};

const WHAT: &str = "command of a transaction";
/// The number of the transaction and the rule for the first sequence, before the batch.
pub(crate) const HEAD_BYTES: usize = 9;

#[derive(Encode, Decode)]
struct MarkerBody {
    #[n(0)]
    number: u64,
    #[n(1)]
    producer: u64,
    #[n(2)]
    epoch: u16,
    #[n(3)]
    commits: bool,
}

pub(crate) fn marker_body(marker: &Marker) -> impl Encode<()> + use<> {
    MarkerBody {
        number: marker.number.get(),
        producer: marker.producer.get(),
        epoch: marker.epoch.get(),
        commits: marker.verdict == Verdict::Commit,
    }
}

pub(crate) fn read_marker(body: &[u8]) -> Result<Marker, DecodeError> {
    let body: MarkerBody = wire::decode_body(WHAT, body)?;
    Ok(Marker {
        number: TransactionNumber::new(body.number),
        producer: ProducerId::new(body.producer),
        epoch: ProducerEpoch::new(body.epoch),
        verdict: if body.commits {
            Verdict::Commit
        } else {
            Verdict::Abort
        },
    })
}

pub(crate) fn put_head(number: TransactionNumber, first: FirstSequence, out: &mut BytesMut) {
    out.put_u64(number.get());
    out.put_u8(u8::from(first == FirstSequence::Any));
}

pub(crate) fn read_append(mut body: Bytes) -> Result<TransactionalAppend, DecodeError> {
    if body.len() < HEAD_BYTES {
        return Err(DecodeError::Truncated { what: WHAT });
    }
    let number = TransactionNumber::new(body.get_u64());
    let first = match body.get_u8() {
        0 => FirstSequence::Zero,
        _ => FirstSequence::Any,
    };
    let batch = RecordBatch::parse_trusted(body)?;
    let is_transactional = batch.is_transactional();
    wire::ensure(WHAT, is_transactional, "the batch is not transactional")?;
    Ok(TransactionalAppend {
        batch,
        number,
        first,
    })
}
