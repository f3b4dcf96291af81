//! Spans in the format of OTLP, with the attribute names of OpenTelemetry's conventions for messaging.

use std::time::Duration;

use flotilla_types::NodeId;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1 as otlp;
use otlp::span::SpanKind;
use otlp::status::StatusCode;
use prost::Message;
use tokio::time::Instant;

use crate::span::{Operation, Span};

const SYSTEM: &str = "flotilla";

/// The body of a request. `now` and `since_1970` are the same moment on both clocks.
pub(crate) fn encode(spans: &[Span], node: NodeId, now: Instant, since_1970: Duration) -> Vec<u8> {
    let resource = Resource {
        attributes: vec![
            text("service.name", SYSTEM),
            text("service.instance.id", node),
            text("service.version", env!("CARGO_PKG_VERSION")),
        ],
        ..Resource::default()
    };
    let scope = otlp::ScopeSpans {
        spans: spans
            .iter()
            .map(|span| message(span, now, since_1970))
            .collect(),
        ..otlp::ScopeSpans::default()
    };
    let resource_spans = vec![otlp::ResourceSpans {
        resource: Some(resource),
        scope_spans: vec![scope],
        ..otlp::ResourceSpans::default()
    }];
    ExportTraceServiceRequest { resource_spans }.encode_to_vec()
}

fn message(span: &Span, now: Instant, since_1970: Duration) -> otlp::Span {
    let (topic, partition, offset) = &span.record;
    let (name, kind) = match span.operation {
        Operation::Produce => ("produce", SpanKind::Server),
        Operation::Replicate => ("replicate", SpanKind::Internal),
        Operation::Consume => ("consume", SpanKind::Consumer),
        Operation::Deliver { .. } => ("deliver", SpanKind::Client),
    };
    let mut attributes = vec![
        text("messaging.system", SYSTEM),
        text("messaging.operation.name", name),
        text("messaging.destination.name", topic),
        text("messaging.destination.partition.id", partition),
        number("messaging.flotilla.offset", offset.get()),
    ];
    if let Operation::Deliver {
        subscription,
        attempt,
    } = &span.operation
    {
        attributes.push(text(
            "messaging.destination.subscription.name",
            subscription,
        ));
        attributes.push(number("messaging.flotilla.attempt", (*attempt).into()));
    }
    let nanos = |time| since_1970.saturating_sub(now - time).as_nanos() as u64;
    otlp::Span {
        trace_id: span.context.trace_id.get().to_be_bytes().into(),
        span_id: span.context.span_id.get().to_be_bytes().into(),
        parent_span_id: span.parent.span_id.get().to_be_bytes().into(),
        name: format!("{name} {topic}"),
        kind: kind.into(),
        start_time_unix_nano: nanos(span.time.start),
        end_time_unix_nano: nanos(span.time.end),
        attributes,
        status: span.error.clone().map(|message| otlp::Status {
            message,
            code: StatusCode::Error.into(),
        }),
        ..otlp::Span::default()
    }
}

fn text(key: &str, value: impl ToString) -> KeyValue {
    attribute(key, Value::StringValue(value.to_string()))
}

fn number(key: &str, value: u64) -> KeyValue {
    attribute(key, Value::IntValue(value.try_into().unwrap_or(i64::MAX)))
}

fn attribute(key: &str, value: Value) -> KeyValue {
    KeyValue {
        key: key.to_owned(),
        value: Some(AnyValue { value: Some(value) }),
        ..KeyValue::default()
    }
}
