//! Encodes the shared types that are fields of commands and images: `#[cbor(with = "stored")]`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use flotilla_types::{
    Generation, GroupId, MemberId, Offset, PartitionId, ProducerEpoch, ProducerId, Timestamp,
};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Decoder, Encode, Encoder};

use crate::DecodeError;
use crate::groups::Subscription;
use crate::groups::bodies::{PartitionBody, SubscriptionBody, group_id, member_id};
use crate::groups::transactions::TransactionalId;
use crate::transaction::{Marker, TransactionNumber, Verdict};

const WHAT: &str = "state of a coordinator";

pub(super) trait Stored: Sized {
    type Body: Encode<()> + for<'b> Decode<'b, ()>;

    fn body(&self) -> Self::Body;
    fn read(body: Self::Body) -> Result<Self, DecodeError>;
}

pub(super) fn encode<C, T: Stored, W: minicbor::encode::Write>(
    value: &T,
    encoder: &mut Encoder<W>,
    _: &mut C,
) -> Result<(), minicbor::encode::Error<W::Error>> {
    encoder.encode(value.body()).map(drop)
}

pub(super) fn decode<C, T: Stored>(
    decoder: &mut Decoder<'_>,
    _: &mut C,
) -> Result<T, minicbor::decode::Error> {
    T::read(decoder.decode()?).map_err(minicbor::decode::Error::custom)
}

macro_rules! stored_as {
    ($type:ty, $body:ty, $write:expr, $read:expr) => {
        impl Stored for $type {
            type Body = $body;

            fn body(&self) -> $body {
                let write: fn(&Self) -> $body = $write;
                write(self)
            }

            fn read(body: $body) -> Result<Self, DecodeError> {
                let read: fn($body) -> Result<Self, DecodeError> = $read;
                read(body)
            }
        }
    };
}

stored_as!(Bytes, ByteVec, |bytes| bytes.to_vec().into(), |body| Ok(
    Vec::from(body).into()
));
stored_as!(Generation, u64, |it| it.get(), |body| Ok(Self::new(body)));
stored_as!(Offset, u64, |it| it.get(), |body| Ok(Self::new(body)));
stored_as!(MemberId, String, Self::to_string, |body| member_id(
    WHAT, &body
));
stored_as!(
    PartitionId,
    PartitionBody,
    |it| PartitionBody::new(*it),
    |body| Ok(body.read())
);
stored_as!(
    Subscription,
    SubscriptionBody,
    SubscriptionBody::new,
    |body| body.read(WHAT)
);
stored_as!(GroupId, String, Self::to_string, |body| group_id(
    WHAT, &body
));
stored_as!(ProducerId, u64, |it| it.get(), |body| Ok(Self::new(body)));
stored_as!(ProducerEpoch, u16, |it| it.get(), |body| Ok(Self::new(
    body
)));
stored_as!(TransactionNumber, u64, |it| it.get(), |body| Ok(Self::new(
    body
)));
stored_as!(Timestamp, i64, |it| it.as_millis(), |body| Ok(
    Self::from_millis(body)
));
stored_as!(Verdict, bool, |it| *it == Self::Commit, |commits| Ok(
    if commits { Self::Commit } else { Self::Abort }
));
stored_as!(TransactionalId, String, Self::to_string, |body| {
    Self::parse(&body).map_err(|_| DecodeError::Contradiction {
        what: WHAT,
        contradiction: "invalid transactional id",
    })
});

impl Stored for Marker {
    type Body = (u64, u64, u16, bool);

    fn body(&self) -> Self::Body {
        (
            self.number.get(),
            self.producer.get(),
            self.epoch.get(),
            Stored::body(&self.verdict),
        )
    }

    fn read(body: Self::Body) -> Result<Self, DecodeError> {
        let (number, producer, epoch, verdict) = body;
        Ok(Self {
            number: TransactionNumber::new(number),
            producer: ProducerId::new(producer),
            epoch: ProducerEpoch::new(epoch),
            verdict: <Verdict as Stored>::read(verdict)?,
        })
    }
}

impl<T: Stored> Stored for Option<T> {
    type Body = Option<T::Body>;

    fn body(&self) -> Self::Body {
        self.as_ref().map(T::body)
    }

    fn read(body: Self::Body) -> Result<Self, DecodeError> {
        body.map(T::read).transpose()
    }
}

impl<T: Stored + Ord> Stored for BTreeSet<T> {
    type Body = Vec<T::Body>;

    fn body(&self) -> Self::Body {
        self.iter().map(T::body).collect()
    }

    fn read(body: Self::Body) -> Result<Self, DecodeError> {
        body.into_iter().map(T::read).collect()
    }
}

impl<K, V> Stored for BTreeMap<K, V>
where
    K: Stored + Ord,
    V: Clone + Encode<()> + for<'b> Decode<'b, ()>,
{
    type Body = Vec<(K::Body, V)>;

    fn body(&self) -> Self::Body {
        let entries = self.iter();
        entries
            .map(|(key, value)| (K::body(key), value.clone()))
            .collect()
    }

    fn read(body: Self::Body) -> Result<Self, DecodeError> {
        let entries = body.into_iter();
        entries
            .map(|(key, value)| K::read(key).map(|key| (key, value)))
            .collect()
    }
}
