//! The types of Kafka Connect that Debezium gives to the types of PostgreSQL.

use flotilla_cdc_config::{
    BinaryMode, DecimalMode, HstoreMode, IntervalMode, TimeMode, ValueModes,
};
use flotilla_postgres::{TypeDefinition, TypeKind};

/// How the values of a column are written, and how the schema describes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ValueType {
    Boolean,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    /// `numeric(precision, scale)`, and the amount of a `money`, which has no precision.
    Decimal {
        precision: Option<u32>,
        scale: usize,
    },
    /// A `numeric` without a scale.
    VariableDecimal,
    DecimalText {
        scale: Option<usize>,
    },
    DecimalFloat,
    Money {
        /// The digits after the point in the locale of the database.
        scale: usize,
        amount: Box<ValueType>,
    },
    /// The name is that of a semantic type, as in `io.debezium.data.Json`.
    Text {
        name: Option<&'static str>,
    },
    Enum {
        labels: String,
    },
    Bytes(BinaryMode),
    /// The bytes of the text, for a type that Debezium does not know.
    Unknown(BinaryMode),
    /// `bit(1)`.
    Bit,
    Bits {
        length: i32,
    },
    Date(DateForm),
    Time(TimeForm),
    Timestamp(TimeForm),
    ZonedTime,
    /// The number of digits after the point. `None`: as many as needed.
    ZonedTimestamp {
        digits: Option<usize>,
    },
    Interval(IntervalMode),
    Hstore(HstoreMode),
    Point,
    Shape(Shape),
    Circle,
    Line,
    /// PostGIS.
    Geometry,
    Geography,
    /// pgvector.
    Vector {
        is_double: bool,
    },
    Array {
        element: Box<ValueType>,
        delimiter: char,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DateForm {
    Days,
    ConnectDays,
    Iso,
}

/// The unit that times are counted in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimeForm {
    Millis,
    Micros,
    Nanos,
    ConnectMillis,
    Iso,
}

/// Shapes that are written as well-known binary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Box,
    Segment,
    Path,
    Polygon,
}

impl ValueType {
    /// `None` if Debezium leaves out columns of this type.
    pub(super) fn of(
        definition: &TypeDefinition,
        modifier: i32,
        modes: &ValueModes,
    ) -> Option<Self> {
        match &definition.kind {
            TypeKind::Domain {
                base,
                type_modifier,
            } => Self::of(base, *type_modifier, modes),
            TypeKind::Enum { labels } => Some(Self::Enum {
                labels: labels.join(","),
            }),
            TypeKind::Money { scale } => Some(Self::of_money(usize::from(*scale), modes.decimal)),
            TypeKind::Array { element, delimiter } => {
                let is_left_out = matches!(element.kind, TypeKind::Domain { .. })
                    || matches!(definition.name.as_str(), "int2vector" | "oidvector")
                    || matches!(
                        element.name.as_str(),
                        "money"
                            | "name"
                            | "interval"
                            | "varbit"
                            | "bit"
                            | "xml"
                            | "point"
                            | "refcursor"
                    );
                let value = Self::of(element, modifier, modes).filter(|_| !is_left_out)?;
                Some(Self::Array {
                    element: Box::new(value),
                    delimiter: *delimiter,
                })
            }
            TypeKind::Range if definition.schema == "pg_catalog" => {
                let is_left_out = definition.name.ends_with("multirange");
                (!is_left_out).then_some(Self::Text { name: None })
            }
            TypeKind::Base if definition.schema == "pg_catalog" => {
                Self::of_built_in(&definition.name, modifier, modes)
            }
            // The type was dropped after the change. Migrations do that with enums.
            TypeKind::Base if definition.schema.is_empty() => Some(Self::Text { name: None }),
            TypeKind::Base => Self::of_extension(&definition.name, modes),
            TypeKind::Range | TypeKind::Composite => None,
        }
    }

    fn of_built_in(name: &str, modifier: i32, modes: &ValueModes) -> Option<Self> {
        // `None` if the type has no modifier.
        let digits = usize::try_from(modifier).ok();
        Some(match name {
            "bool" => Self::Boolean,
            "int2" => Self::Int16,
            "int4" => Self::Int32,
            "int8" | "oid" => Self::Int64,
            "float4" => Self::Float32,
            "float8" => Self::Float64,
            "numeric" => Self::of_numeric(modifier, modes.decimal),
            "text" | "varchar" | "bpchar" | "char" | "name" | "inet" | "cidr" | "macaddr"
            | "macaddr8" => Self::Text { name: None },
            "json" | "jsonb" => Self::Text {
                name: Some("io.debezium.data.Json"),
            },
            "xml" => Self::Text {
                name: Some("io.debezium.data.Xml"),
            },
            "uuid" => Self::Text {
                name: Some("io.debezium.data.Uuid"),
            },
            "tsvector" => Self::Text {
                name: Some("io.debezium.data.Tsvector"),
            },
            "bytea" => Self::Bytes(modes.binary),
            "bit" | "varbit" if modifier == 1 => Self::Bit,
            "bit" => Self::Bits { length: modifier },
            "varbit" => Self::Bits {
                length: if modifier < 0 { i32::MAX } else { modifier },
            },
            "date" => Self::Date(match modes.time {
                TimeMode::Connect => DateForm::ConnectDays,
                TimeMode::IsoString => DateForm::Iso,
                _ => DateForm::Days,
            }),
            "time" if modes.time == TimeMode::AdaptiveMicroseconds => Self::Time(TimeForm::Micros),
            "time" => Self::Time(time_form(digits, modes.time)),
            "timestamp" => Self::Timestamp(time_form(digits, modes.time)),
            "timetz" => Self::ZonedTime,
            "timestamptz" => Self::ZonedTimestamp {
                digits: Some(digits.unwrap_or(6)).filter(|digits| *digits > 0),
            },
            "interval" => Self::Interval(modes.interval),
            "point" => Self::Point,
            "box" => Self::Shape(Shape::Box),
            "lseg" => Self::Shape(Shape::Segment),
            "path" => Self::Shape(Shape::Path),
            "polygon" => Self::Shape(Shape::Polygon),
            "circle" => Self::Circle,
            "line" => Self::Line,
            _ => return None,
        })
    }

    fn of_extension(name: &str, modes: &ValueModes) -> Option<Self> {
        Some(match name {
            "citext" | "isbn" => Self::Text { name: None },
            "ltree" => Self::Text {
                name: Some("io.debezium.data.Ltree"),
            },
            "hstore" => Self::Hstore(modes.hstore),
            "geometry" => Self::Geometry,
            "geography" => Self::Geography,
            "vector" => Self::Vector { is_double: true },
            "halfvec" => Self::Vector { is_double: false },
            _ => return None,
        })
    }

    fn of_money(own_scale: usize, mode: DecimalMode) -> Self {
        // Debezium has two digits, and would round currencies with more.
        let scale = own_scale.max(2);
        let amount = match mode {
            DecimalMode::Precise => Self::Decimal {
                precision: None,
                scale,
            },
            DecimalMode::Double => Self::DecimalFloat,
            DecimalMode::String => Self::DecimalText { scale: Some(scale) },
        };
        Self::Money {
            scale: own_scale,
            amount: Box::new(amount),
        }
    }

    fn of_numeric(modifier: i32, mode: DecimalMode) -> Self {
        // PostgreSQL adds 4, and puts the precision into the upper half.
        let limits = u32::try_from(modifier - 4)
            .ok()
            .map(|limits| (limits >> 16, limits & 0x7ff));
        // The scale has a sign. A number that is rounded to thousands, for example, still has no fraction.
        let limits = limits
            .map(|(precision, scale)| (precision, if scale >= 0x400 { 0 } else { scale as usize }));
        match (mode, limits) {
            (DecimalMode::Double, _) => Self::DecimalFloat,
            (DecimalMode::String, limits) => Self::DecimalText {
                scale: limits.map(|(_, scale)| scale),
            },
            (DecimalMode::Precise, None) => Self::VariableDecimal,
            (DecimalMode::Precise, Some((precision, scale))) => Self::Decimal {
                precision: Some(precision),
                scale,
            },
        }
    }

    /// The value, in PostgreSQL's format, that stands for an unknown value of a required column.
    pub(super) fn fallback(&self) -> &'static str {
        match self {
            Self::Boolean => "f",
            Self::Int16 | Self::Int32 | Self::Int64 | Self::Float32 | Self::Float64 => "0",
            Self::Decimal { .. }
            | Self::VariableDecimal
            | Self::DecimalText { .. }
            | Self::DecimalFloat
            | Self::Money { .. } => "0",
            Self::Text { .. }
            | Self::Enum { .. }
            | Self::Hstore(_)
            | Self::Bits { .. }
            | Self::Unknown(_) => "",
            Self::Bytes(_) => "\\x",
            Self::Bit => "0",
            Self::Date(_) => "1970-01-01",
            Self::Time(_) => "00:00:00",
            Self::ZonedTime => "00:00:00+00",
            Self::Timestamp(_) => "1970-01-01 00:00:00",
            Self::ZonedTimestamp { .. } => "1970-01-01 00:00:00+00",
            Self::Interval(_) => "00:00:00",
            Self::Point => "(0,0)",
            Self::Shape(Shape::Box) => "(0,0),(1,1)",
            Self::Shape(Shape::Segment | Shape::Path) => "[(0,0),(1,0)]",
            Self::Shape(Shape::Polygon) => "((0,0),(1,0),(0,1))",
            Self::Circle => "<(0,0),0>",
            Self::Line => "{0,1,0}",
            // An empty collection.
            Self::Geometry | Self::Geography => "010700000000000000",
            Self::Vector { .. } => "[]",
            Self::Array { .. } => "{}",
        }
    }
}

fn time_form(digits: Option<usize>, mode: TimeMode) -> TimeForm {
    match mode {
        TimeMode::Adaptive | TimeMode::AdaptiveMicroseconds
            if digits.is_some_and(|digits| digits <= 3) =>
        {
            TimeForm::Millis
        }
        TimeMode::Adaptive | TimeMode::AdaptiveMicroseconds | TimeMode::Microseconds => {
            TimeForm::Micros
        }
        TimeMode::Nanoseconds => TimeForm::Nanos,
        TimeMode::Connect => TimeForm::ConnectMillis,
        TimeMode::IsoString => TimeForm::Iso,
    }
}
