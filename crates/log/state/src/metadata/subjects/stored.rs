//! Encodes the types of other crates in CBOR, for `#[cbor(with = "stored")]`.

use std::sync::Arc;

use flotilla_types::{
    CompatibilityLevel, SchemaGuid, SchemaId, SchemaType, SubjectMode, SubjectName, Timestamp,
};
use minicbor::bytes::ByteArray;
use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder};

pub(super) trait Stored: Sized {
    type Plain: Encode<()> + for<'b> Decode<'b, ()>;

    fn to_plain(&self) -> Self::Plain;

    fn from_plain(plain: Self::Plain) -> Option<Self>;
}

pub(super) fn encode<C, W: Write, T: Stored>(
    value: &T,
    encoder: &mut Encoder<W>,
    _: &mut C,
) -> Result<(), minicbor::encode::Error<W::Error>> {
    value.to_plain().encode(encoder, &mut ())
}

pub(super) fn decode<C, T: Stored>(
    decoder: &mut Decoder<'_>,
    _: &mut C,
) -> Result<T, minicbor::decode::Error> {
    T::from_plain(decoder.decode()?)
        .ok_or_else(|| minicbor::decode::Error::message("invalid value in the schema registry"))
}

macro_rules! stored_as {
    ($($name:ty: $plain:ty, $write:expr, $read:expr;)*) => {$(
        impl Stored for $name {
            type Plain = $plain;

            fn to_plain(&self) -> $plain {
                let write: fn(&Self) -> $plain = $write;
                write(self)
            }

            fn from_plain(plain: $plain) -> Option<Self> {
                let read: fn($plain) -> Option<Self> = $read;
                read(plain)
            }
        }
    )*};
}

stored_as! {
    Arc<str>: String, ToString::to_string, |text| Some(text.into());
    CompatibilityLevel: String, ToString::to_string, |text| Self::parse(&text).ok();
    SchemaGuid: ByteArray<16>, |guid| guid.to_bytes().into(), |bytes| Some(Self::from_bytes(bytes.into()));
    SchemaId: u32, |id| id.get(), |id| Some(Self::new(id));
    SchemaType: String, ToString::to_string, |text| Self::parse(&text).ok();
    SubjectMode: String, ToString::to_string, |text| Self::parse(&text).ok();
    SubjectName: String, ToString::to_string, |text| Self::parse(&text).ok();
    Timestamp: i64, |time| time.as_millis(), |millis| Some(Self::from_millis(millis));
}

impl<T: Stored> Stored for Option<T> {
    type Plain = Option<T::Plain>;

    fn to_plain(&self) -> Self::Plain {
        self.as_ref().map(T::to_plain)
    }

    fn from_plain(plain: Self::Plain) -> Option<Self> {
        match plain {
            None => Some(None),
            Some(plain) => T::from_plain(plain).map(Some),
        }
    }
}
