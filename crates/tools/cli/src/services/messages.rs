//! `service send`, `call`, `graph` and `redrive`.

use flotilla_client::{Client, ErrorCode, Recipient, ServiceMessage, ServiceType};
use serde_json::{Value, json};

use super::arguments::{CallArgs, Diagram, GraphArgs, MessageArgs, SendArgs};
use super::render;
use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, one_line};

pub(super) async fn send(
    client: &Client,
    args: SendArgs,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let mut message = message(args.message);
    message.key = args.key;
    if args.all {
        message.recipient = Recipient::AllInstances;
    }
    let service = message.to.clone();
    let stored = client.service_messages().send(message).await;
    let stored = stored.map_err(CommandError::cluster(format!(
        "send the message to service {service}"
    )))?;
    let result = if stored.duplicate {
        "a message with this id was already stored"
    } else {
        "message stored"
    };
    output.result("service", service.as_str(), result, format)
}

pub(super) async fn call(
    client: &Client,
    args: CallArgs,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let request = message(args.message);
    let service = request.to.clone();
    let hint =
        "`service info` shows its instances and how many messages wait; --wait sets the time limit";
    let failed = CommandError::cluster_with_hint(
        format!("call service {service}"),
        ErrorCode::Timeout,
        hint,
    );
    let reply = client
        .service_messages()
        .call(request, args.wait)
        .await
        .map_err(failed)?;
    let instance = reply.instance.as_str();
    match (reply.result, format) {
        (Ok(payload), OutputFormat::Json) => {
            let text = |_| Value::from(String::from_utf8_lossy(&payload));
            output.json(&json!({ "instance": instance, "payload": serde_json::from_slice(&payload).unwrap_or_else(text) }))
        }
        (Ok(payload), OutputFormat::Table) => {
            output.data(&payload)?;
            output.data(b"\n")
        }
        (Err(error), _) => {
            if format == OutputFormat::Json {
                output.json(&json!({ "instance": instance, "error": { "code": error.code, "message": error.message } }))?;
            }
            let message = format!(
                "instance {instance} of service {service} has replied with {}",
                one_line(&error.to_string())
            );
            Err(CommandError::Check { message })
        }
    }
}

pub(super) async fn graph(
    client: &Client,
    args: &GraphArgs,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let graph = client.service_messages().graph(args.last).await;
    let graph = graph.map_err(CommandError::cluster("get the graph of services"))?;
    match args.format {
        Some(Diagram::Mermaid) => output.data(graph.to_mermaid().as_bytes()),
        Some(Diagram::Dot) => output.data(graph.to_dot().as_bytes()),
        None => render::graph(&graph, format, output),
    }
}

pub(super) async fn redrive(
    client: &Client,
    service: &ServiceType,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let failed = || CommandError::cluster(format!("redrive the dead letters of service {service}"));
    client.services().get(service, "").await.map_err(failed())?;
    let shows_progress = output.can_show_progress(false);
    let on_progress = |count| {
        if shows_progress {
            output.progress(format_args!("{count} dead letters moved"));
        }
    };
    let count = match client
        .service_messages()
        .redrive(service, on_progress)
        .await
    {
        // It has never had a message.
        Err(error) if error.code() == ErrorCode::UnknownTopic => Ok(0),
        count => count,
    };
    output.clear_progress();
    let count = count.map_err(failed())?;
    match format {
        OutputFormat::Table => output.line(format_args!(
            "service {service}: dead letters moved to the inbox: {count}"
        )),
        OutputFormat::Json => {
            output.json(&json!({ "service": service.as_str(), "redriven": count }))
        }
    }
}

fn message(args: MessageArgs) -> ServiceMessage {
    let mut message = ServiceMessage::new(args.service, args.message_type, args.payload);
    (message.from, message.id) = (args.from, args.id);
    message.recipient(
        args.instance
            .map_or(Recipient::AnyInstance, Recipient::Instance),
    )
}
