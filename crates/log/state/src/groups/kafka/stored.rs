//! Encodes the shared types that are fields of commands and members: `#[cbor(with = "stored")]`.

use std::collections::BTreeSet;

use bytes::Bytes;
use flotilla_types::{Generation, MemberId, Offset, PartitionId};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Decoder, Encode, Encoder};

use crate::DecodeError;
use crate::groups::Subscription;
use crate::groups::bodies::{PartitionBody, SubscriptionBody, member_id};

const WHAT: &str = "group of Kafka clients";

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
