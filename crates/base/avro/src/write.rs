//! Avro's binary encoding of single values, for callers that walk their own data.
//!
//! A record is its fields in order, and a fixed value is its bytes. A null takes no bytes. An array or a map is the
//! [`index`] of its length, its items, and an [`index`] of 0; an empty one is only the latter.

#[inline]
pub fn boolean(out: &mut Vec<u8>, value: bool) {
    out.push(u8::from(value));
}

#[inline]
pub fn int(out: &mut Vec<u8>, value: i32) {
    long(out, value.into());
}

#[inline]
pub fn long(out: &mut Vec<u8>, value: i64) {
    let mut zigzag = ((value << 1) ^ (value >> 63)).cast_unsigned();
    while zigzag >= 0x80 {
        out.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag as u8);
}

/// The branch of a union, the symbol of an enum, or a number of items.
#[inline]
pub fn index(out: &mut Vec<u8>, value: usize) {
    long(out, value as i64);
}

/// Puts a length or a number of items before the bytes from `start` on.
#[inline]
pub fn insert_index(out: &mut Vec<u8>, start: usize, value: usize) {
    let end = out.len();
    index(out, value);
    let width = out.len() - end;
    out[start..].rotate_right(width);
}

/// A union of null and another type, in this order.
#[inline]
pub fn optional<T>(out: &mut Vec<u8>, value: Option<T>, write: impl FnOnce(&mut Vec<u8>, T)) {
    index(out, value.is_some().into());
    if let Some(value) = value {
        write(out, value);
    }
}

#[inline]
pub fn float(out: &mut Vec<u8>, value: f32) {
    out.extend_from_slice(&value.to_le_bytes());
}

#[inline]
pub fn double(out: &mut Vec<u8>, value: f64) {
    out.extend_from_slice(&value.to_le_bytes());
}

#[inline]
pub fn bytes(out: &mut Vec<u8>, value: &[u8]) {
    index(out, value.len());
    out.extend_from_slice(value);
}

#[inline]
pub fn string(out: &mut Vec<u8>, value: &str) {
    bytes(out, value.as_bytes());
}
