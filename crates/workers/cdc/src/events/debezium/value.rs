//! Writes values as Debezium does.

use flotilla_cdc_config::{BinaryMode, HstoreMode, IntervalMode};

use super::value_type::{DateForm, Shape, TimeForm, ValueType};
use crate::events::array::{ArrayItem, ArrayItems};
use crate::events::decimal::Decimal;
use crate::events::hstore::write_hstore;
use crate::events::interval::Interval;
use crate::events::json::{
    Separator, write_base64, write_boolean, write_float, write_integer, write_text,
};
use crate::events::loss::Loss;
use crate::events::time::{Day, DayTime, MICROS_PER_DAY, Moment};
use crate::events::value::{ValueError, base64_url, read_bytea, read_hex, write_hex};

/// The days that stand for `infinity` and `-infinity`.
const INFINITE_DAYS: [Day; 2] = [Day(2_146_033_979), Day(-2_147_472_691)];
/// The milliseconds that stand for them.
const INFINITE_MILLIS: [i64; 2] = [9_223_372_036_825_200_000, -9_223_372_036_832_400_000];

impl ValueType {
    /// Writes a value that PostgreSQL has written as `text`.
    pub(super) fn write(&self, text: &str, out: &mut Vec<u8>) -> Result<(), ValueError> {
        match self {
            Self::Text { .. } | Self::Enum { .. } => write_text(text, out),
            Self::Boolean => write_boolean(text == "t", out),
            Self::Bit => write_boolean(text == "1", out),
            Self::Int16 | Self::Int32 | Self::Int64 => {
                let number = text.parse().map_err(|_| ValueError::Invalid("integer"))?;
                write_integer(number, out);
            }
            Self::Float32 | Self::Float64 => write_float_text(text, out)?,
            Self::Decimal { scale, .. } => {
                let number = Decimal::parse(text)?.with_scale(*scale)?;
                write_base64(&number.unscaled(), out);
            }
            Self::VariableDecimal => {
                let number = Decimal::parse(text)?.shortened();
                out.extend_from_slice(b"{\"scale\":");
                write_integer(number.scale() as i64, out);
                out.extend_from_slice(b",\"value\":");
                write_base64(&number.unscaled(), out);
                out.push(b'}');
            }
            Self::DecimalText { scale } => write_decimal_text(text, *scale, out)?,
            Self::DecimalFloat => write_float(read_float(text)?, out),
            Self::Money { scale, amount } => amount.write(&read_money(text, *scale)?, out)?,
            Self::Unknown(mode) => write_bytes(text.as_bytes(), *mode, out),
            Self::Bytes(mode) => write_bytes(&read_bytea(text)?, *mode, out),
            Self::Bits { .. } => write_base64(&read_bits(text), out),
            Self::Date(form) => write_date(text, *form, out)?,
            Self::Time(form) => write_time(DayTime::parse(text)?, *form, out),
            Self::Timestamp(form) => write_timestamp(Moment::parse(text)?, *form, out),
            Self::ZonedTime => write_zoned_time(text, out)?,
            Self::ZonedTimestamp { digits } => write_zoned_timestamp(text, *digits, out)?,
            Self::Interval(IntervalMode::Numeric) => {
                write_integer(Interval::parse(text)?.approximate_micros(), out);
            }
            Self::Interval(IntervalMode::String) => {
                write_text(&Interval::parse(text)?.to_iso(), out)
            }
            Self::Hstore(HstoreMode::Map) => write_hstore(text, out)?,
            Self::Hstore(HstoreMode::Json) => {
                let mut object = Vec::new();
                write_hstore(text, &mut object)?;
                write_text(&String::from_utf8_lossy(&object), out);
            }
            Self::Point | Self::Shape(_) | Self::Circle | Self::Line | Self::Vector { .. } => {
                self.write_coordinates(text, out)?;
            }
            Self::Geometry | Self::Geography => self.write_postgis(text, out)?,
            Self::Array { element, delimiter } => write_array(text, element, *delimiter, out)?,
        }
        Ok(())
    }

    /// What [`Self::write`] leaves out of an array.
    pub(super) fn loss(&self, text: &str, written: &[u8]) -> Option<Loss> {
        if matches!(self, Self::Timestamp(_)) {
            // The limits of 64 bits, and the milliseconds of the highest number of microseconds.
            let is_limit = matches!(
                written,
                b"9223372036854775807" | b"-9223372036854775808" | b"9223372036854775"
            );
            return (is_limit && !text.ends_with("infinity")).then_some(Loss::TimeOutOfRange);
        }
        let Self::Array { element, .. } = self else {
            return None;
        };
        let is_decimal = matches!(**element, Self::Decimal { .. } | Self::VariableDecimal);
        if text
            .find('{')
            .is_some_and(|place| text[place..].starts_with("{{"))
        {
            Some(Loss::Dimensions)
        } else {
            (is_decimal && (text.contains("NaN") || text.contains("Infinity")))
                .then_some(Loss::NotFinite)
        }
    }

    fn write_coordinates(&self, text: &str, out: &mut Vec<u8>) -> Result<(), ValueError> {
        let parts = text.split(['(', ')', '[', ']', '<', '>', '{', '}', ',']);
        let numbers = parts.filter(|part| !part.is_empty()).map(read_float);
        let numbers = numbers.collect::<Result<Vec<_>, _>>()?;
        match (self, numbers.as_slice()) {
            (Self::Vector { .. }, numbers) => {
                let mut separator = Separator::default();
                out.push(b'[');
                for number in numbers {
                    separator.write(out);
                    write_float(*number, out);
                }
                out.push(b']');
            }
            (Self::Point, [x, y]) => write_point(*x, *y, out),
            (Self::Circle, [x, y, radius]) => {
                out.extend_from_slice(b"{\"center\":");
                write_point(*x, *y, out);
                out.extend_from_slice(b",\"radius\":");
                write_float(*radius, out);
                out.push(b'}');
            }
            (Self::Line, [a, b, c]) => {
                for (label, number) in [("{\"a\":", a), (",\"b\":", b), (",\"c\":", c)] {
                    out.extend_from_slice(label.as_bytes());
                    write_float(*number, out);
                }
                out.push(b'}');
            }
            (Self::Shape(shape), numbers) if numbers.len() >= 2 && numbers.len() % 2 == 0 => {
                write_shape(*shape, numbers, text.starts_with('('), out);
            }
            _ => return Err(ValueError::Invalid("geometric value")),
        }
        Ok(())
    }

    /// PostGIS writes its binary format, which begins with the byte order, the type and perhaps the reference system.
    fn write_postgis(&self, text: &str, out: &mut Vec<u8>) -> Result<(), ValueError> {
        const HAS_REFERENCE_SYSTEM: u32 = 0x2000_0000;
        let invalid = ValueError::Invalid("geometry");
        let bytes = read_hex(text).ok_or(invalid)?;
        let number = |place: usize| {
            let number = bytes.get(place..place + 4)?.try_into().ok()?;
            Some(if bytes[0] == 0 {
                u32::from_be_bytes(number)
            } else {
                u32::from_le_bytes(number)
            })
        };
        let kind = number(1).ok_or(invalid)?;
        out.extend_from_slice(b"{\"wkb\":");
        write_base64(&bytes, out);
        out.extend_from_slice(b",\"srid\":");
        match number(5).filter(|_| kind & HAS_REFERENCE_SYSTEM != 0) {
            Some(system) => write_integer(system.into(), out),
            None => out.extend_from_slice(b"null"),
        }
        let end: &[u8] = if *self == Self::Geometry {
            b",\"extensions\":null}"
        } else {
            b"}"
        };
        out.extend_from_slice(end);
        Ok(())
    }
}

/// Debezium cannot express further dimensions. An array within the array is null.
fn write_array(
    text: &str,
    element: &ValueType,
    delimiter: char,
    out: &mut Vec<u8>,
) -> Result<(), ValueError> {
    let mut items = ArrayItems::new(text, delimiter);
    let mut separator = Separator::default();
    let mut depth = 0;
    while let Some(item) = items.next()? {
        match item {
            ArrayItem::Open => {
                depth += 1;
                if depth == 1 {
                    out.push(b'[');
                } else if depth == 2 {
                    separator.write(out);
                    out.extend_from_slice(b"null");
                }
            }
            ArrayItem::Close => depth -= 1,
            ArrayItem::Null | ArrayItem::Element(_) if depth > 1 => {}
            ArrayItem::Null => {
                separator.write(out);
                out.extend_from_slice(b"null");
            }
            ArrayItem::Element(text) => {
                separator.write(out);
                let start = out.len();
                match element.write(&text, out) {
                    Err(ValueError::NotFinite) => {
                        out.truncate(start);
                        out.extend_from_slice(b"null");
                    }
                    written => written?,
                }
            }
        }
    }
    out.push(b']');
    Ok(())
}

fn read_float(text: &str) -> Result<f64, ValueError> {
    text.parse().map_err(|_| ValueError::Invalid("number"))
}

/// Keeps PostgreSQL's digits, so that `real` does not become longer. A point tells readers that it is no integer.
fn write_float_text(text: &str, out: &mut Vec<u8>) -> Result<(), ValueError> {
    let number = read_float(text)?;
    if !number.is_finite() {
        write_float(number, out);
        return Ok(());
    }
    out.extend_from_slice(text.as_bytes());
    if !text.contains(['.', 'e']) {
        out.extend_from_slice(b".0");
    }
    Ok(())
}

fn write_decimal_text(
    text: &str,
    scale: Option<usize>,
    out: &mut Vec<u8>,
) -> Result<(), ValueError> {
    // The names of Debezium's constants.
    let special = match text {
        "NaN" => Some("NAN"),
        "Infinity" => Some("POSITIVE_INFINITY"),
        "-Infinity" => Some("NEGATIVE_INFINITY"),
        _ => None,
    };
    if let Some(name) = special {
        write_text(name, out);
        return Ok(());
    }
    let fraction = text
        .split_once('.')
        .map_or(0, |(_, fraction)| fraction.len());
    match scale.filter(|scale| *scale != fraction) {
        // Only defaults have other digits than their column.
        Some(scale) => write_text(&Decimal::parse(text)?.with_scale(scale)?.to_string(), out),
        None => write_text(text, out),
    }
    Ok(())
}

/// The amount of a `money`, as in `-1234.50`. Symbols and separators depend on the locale, as in `($1,234.50)` and
/// `-1.234,50 €`. But PostgreSQL always writes all digits of the fraction, and they are ASCII.
fn read_money(text: &str, scale: usize) -> Result<String, ValueError> {
    let digits: String = text.chars().filter(char::is_ascii_digit).collect();
    if digits.is_empty() {
        return Err(ValueError::Invalid("amount of money"));
    }
    let sign = if text.contains(['-', '−', '(']) {
        "-"
    } else {
        ""
    };
    let digits = format!("{digits:0>width$}", width = scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    let point = if fraction.is_empty() { "" } else { "." };
    Ok(format!("{sign}{whole}{point}{fraction}"))
}

fn write_bytes(bytes: &[u8], mode: BinaryMode, out: &mut Vec<u8>) {
    match mode {
        BinaryMode::Bytes | BinaryMode::Base64 => write_base64(bytes, out),
        BinaryMode::Base64UrlSafe => write_text(&base64_url(bytes), out),
        BinaryMode::Hex => write_text(&write_hex(bytes), out),
    }
}

/// The last bit is the lowest one of the first byte. Zeros at the beginning are left out.
fn read_bits(text: &str) -> Vec<u8> {
    let bits = text.trim_start_matches('0').as_bytes();
    let bytes = bits.rchunks(8).map(|bits| {
        bits.iter()
            .fold(0, |byte, bit| byte << 1 | u8::from(*bit == b'1'))
    });
    bytes.collect()
}

fn write_date(text: &str, form: DateForm, out: &mut Vec<u8>) -> Result<(), ValueError> {
    let day = match text {
        "infinity" => INFINITE_DAYS[0],
        "-infinity" => INFINITE_DAYS[1],
        _ => Day::parse(text)?,
    };
    match form {
        DateForm::Days | DateForm::ConnectDays => write_integer(day.0, out),
        DateForm::Iso => {
            out.push(b'"');
            day.write(out);
            out.extend_from_slice(b"Z\"");
        }
    }
    Ok(())
}

fn write_time(time: DayTime, form: TimeForm, out: &mut Vec<u8>) {
    match form {
        TimeForm::Millis | TimeForm::ConnectMillis => write_integer(time.micros / 1000, out),
        TimeForm::Micros => write_integer(time.micros, out),
        TimeForm::Nanos => write_integer(time.micros * 1000, out),
        TimeForm::Iso => {
            let micros = time.micros % MICROS_PER_DAY;
            out.push(b'"');
            DayTime { micros, ..time }.write(None, out);
            out.extend_from_slice(b"Z\"");
        }
    }
}

fn write_timestamp(moment: Moment, form: TimeForm, out: &mut Vec<u8>) {
    let (day, time) = match moment {
        Moment::At(day, time) => (day, time),
        Moment::Infinity | Moment::NegativeInfinity => {
            let [latest, earliest] = INFINITE_MILLIS;
            let (millis, limit) = match moment {
                Moment::Infinity => (latest, i64::MAX),
                _ => (earliest, i64::MIN),
            };
            match form {
                TimeForm::Millis | TimeForm::ConnectMillis => write_integer(millis, out),
                TimeForm::Micros | TimeForm::Nanos => write_integer(limit, out),
                TimeForm::Iso => {
                    const MILLIS_PER_DAY: i64 = MICROS_PER_DAY / 1000;
                    let micros = millis.rem_euclid(MILLIS_PER_DAY) * 1000;
                    let time = DayTime {
                        micros,
                        offset_seconds: None,
                    };
                    write_iso(Day(millis.div_euclid(MILLIS_PER_DAY)), time, None, out);
                }
            }
            return;
        }
    };
    let micros = day
        .0
        .saturating_mul(MICROS_PER_DAY)
        .saturating_add(time.micros);
    match form {
        TimeForm::Millis | TimeForm::ConnectMillis => write_integer(micros.div_euclid(1000), out),
        TimeForm::Micros => write_integer(micros, out),
        TimeForm::Nanos => write_integer(micros.saturating_mul(1000), out),
        TimeForm::Iso => write_iso(day, time, None, out),
    }
}

fn write_iso(day: Day, time: DayTime, digits: Option<usize>, out: &mut Vec<u8>) {
    out.push(b'"');
    day.write(out);
    out.push(b'T');
    time.write(digits, out);
    out.extend_from_slice(b"Z\"");
}

fn write_zoned_timestamp(
    text: &str,
    digits: Option<usize>,
    out: &mut Vec<u8>,
) -> Result<(), ValueError> {
    match Moment::parse(text)?.in_utc() {
        Moment::At(day, time) => write_iso(day, time, digits, out),
        Moment::Infinity | Moment::NegativeInfinity => write_text(text, out),
    }
    Ok(())
}

fn write_zoned_time(text: &str, out: &mut Vec<u8>) -> Result<(), ValueError> {
    let time = DayTime::parse(text)?;
    let offset = time.offset_seconds.unwrap_or(0);
    // Debezium keeps 24:00 only in UTC.
    let is_end_of_day = time.micros == MICROS_PER_DAY && offset == 0;
    let micros = match is_end_of_day {
        true => MICROS_PER_DAY,
        false => (time.micros - offset * 1_000_000).rem_euclid(MICROS_PER_DAY),
    };
    out.push(b'"');
    DayTime { micros, ..time }.write(None, out);
    out.extend_from_slice(b"Z\"");
    Ok(())
}

fn write_point(x: f64, y: f64, out: &mut Vec<u8>) {
    out.extend_from_slice(b"{\"x\":");
    write_float(x, out);
    out.extend_from_slice(b",\"y\":");
    write_float(y, out);
    out.extend_from_slice(b",\"wkb\":");
    let mut binary = binary_header(1);
    binary.extend([x, y].iter().flat_map(|number| number.to_le_bytes()));
    write_base64(&binary, out);
    out.extend_from_slice(b",\"srid\":null}");
}

fn write_shape(shape: Shape, numbers: &[f64], is_closed: bool, out: &mut Vec<u8>) {
    const LINE_STRING: u32 = 2;
    const POLYGON: u32 = 3;
    let mut points: Vec<_> = numbers
        .chunks_exact(2)
        .map(|point| (point[0], point[1]))
        .collect();
    let mut binary = match shape {
        Shape::Segment | Shape::Path => binary_header(LINE_STRING),
        Shape::Box | Shape::Polygon => {
            if let (Shape::Box, [(left, top), (right, bottom)]) = (shape, points.as_slice()) {
                points = vec![
                    (*left, *top),
                    (*left, *bottom),
                    (*right, *bottom),
                    (*right, *top),
                ];
            }
            if points.first() != points.last() || shape == Shape::Box {
                points.push(points[0]);
            }
            let mut header = binary_header(POLYGON);
            // The number of rings.
            header.extend(1_u32.to_le_bytes());
            header
        }
    };
    binary.extend((points.len() as u32).to_le_bytes());
    binary.extend(
        points
            .iter()
            .flat_map(|(x, y)| [*x, *y])
            .flat_map(f64::to_le_bytes),
    );
    out.extend_from_slice(b"{\"wkb\":");
    write_base64(&binary, out);
    out.extend_from_slice(b",\"srid\":null,\"extensions\":{\"type\":");
    write_text(shape.name(), out);
    if shape == Shape::Path {
        let closed: &[u8] = if is_closed {
            b",\"closed\":\"true\""
        } else {
            b",\"closed\":\"false\""
        };
        out.extend_from_slice(closed);
    }
    out.extend_from_slice(b"}}");
}

/// The byte order and the type.
fn binary_header(kind: u32) -> Vec<u8> {
    let mut header = vec![1];
    header.extend(kind.to_le_bytes());
    header
}
