//! `service`: the registry, and messages and calls.

mod arguments;
mod messages;
mod render;

use std::time::Duration;

use flotilla_client::{Client, ErrorCode, ServiceHealth, ServiceQuery};

use self::arguments::{DeleteArgs, InfoArgs};
use crate::context::Context;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::source::Source;
use crate::{Exit, Output};

pub(crate) use arguments::ServiceCommand;

const WAIT: Duration = Duration::from_secs(60);

pub(crate) async fn run(
    mut command: ServiceCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context {
        global,
        input,
        output,
        ..
    } = context;
    let payload = match &mut command {
        ServiceCommand::Send(args) => Some(&mut args.message.payload),
        ServiceCommand::Call(args) => Some(&mut args.message.payload),
        _ => None,
    };
    if let Some(payload) = payload.filter(|payload| *payload == "-") {
        *payload = Source::Stdin.read(input).await?;
    }
    let (client, format) = (&global.connect().await?, global.output);
    match command {
        ServiceCommand::List(args) => list(client, args.watch, format, output).await,
        ServiceCommand::Info(args) => info(client, args, format, output).await,
        ServiceCommand::Health => health(client, format, output).await,
        ServiceCommand::Send(args) => messages::send(client, args, format, output).await,
        ServiceCommand::Call(args) => messages::call(client, args, format, output).await,
        ServiceCommand::Graph(args) => messages::graph(client, &args, format, output).await,
        ServiceCommand::Redrive(args) => {
            messages::redrive(client, &args.service, format, output).await
        }
        ServiceCommand::Delete(args) => delete(client, &args, format, output).await,
    }?;
    Ok(Exit::Done)
}

async fn list(
    client: &Client,
    watches: bool,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let (registry, all) = (client.services(), ServiceQuery::default());
    let mut shown = String::new();
    while watches || shown.is_empty() {
        let list = registry
            .watch(&all, &shown, WAIT)
            .await
            .map_err(CommandError::cluster("list services"))?;
        if list.etag != shown {
            render::list(&list, format, output)?;
            output.flush()?;
        }
        shown = list.etag;
    }
    Ok(())
}

async fn info(
    client: &Client,
    args: InfoArgs,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let describing = || CommandError::cluster(format!("describe service {}", args.service));
    let found = client
        .services()
        .get(&args.service, args.versions.as_deref().unwrap_or_default())
        .await
        .map_err(describing())?;
    let inbox = match client.service_messages().inbox_status(&args.service).await {
        Err(error) if error.code() == ErrorCode::PermissionDenied => None,
        inbox => inbox.map_err(describing())?,
    };
    render::info(&found, inbox.as_ref(), format, output)
}

async fn health(
    client: &Client,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let list = client
        .services()
        .list(&ServiceQuery::default())
        .await
        .map_err(CommandError::cluster("list services"))?;
    render::health(&list, format, output)?;
    if list.health() == ServiceHealth::Down {
        let message = "a service has no healthy instance".to_owned();
        return Err(CommandError::Check { message });
    }
    Ok(())
}

async fn delete(
    client: &Client,
    args: &DeleteArgs,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let (registry, service) = (client.services(), &args.service);
    let deleted = if args.delete_messages {
        registry.delete_with_messages(service).await
    } else {
        registry.delete(service).await
    };
    deleted.map_err(CommandError::cluster(format!("delete service {service}")))?;
    match format {
        OutputFormat::Table => output.line(format_args!("deleted service {service}")),
        OutputFormat::Json => output.json(&serde_json::json!({ "deleted": service.as_str() })),
    }
}
