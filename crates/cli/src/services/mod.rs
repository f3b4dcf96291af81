//! `service`: list, info, health, delete.

mod arguments;
mod render;

use std::time::Duration;

use flotilla_client::{ServiceHealth, ServiceQuery, ServiceRegistry};

pub(crate) use arguments::ServiceCommand;

use crate::failure::Failure;
use crate::output::OutputFormat;
use crate::{Exit, GlobalOptions, Io, Output};

const WAIT: Duration = Duration::from_secs(60);

pub(crate) async fn run(
    command: ServiceCommand,
    global: &GlobalOptions,
    io: &mut Io,
) -> Result<Exit, Failure> {
    let Io {
        output, interrupt, ..
    } = io;
    let work = async {
        let registry = global.connect().await?.services();
        carry_out(command, &registry, global.output, output).await
    };
    interrupt.unless_raised(work).await
}

async fn carry_out(
    command: ServiceCommand,
    registry: &ServiceRegistry,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let all = ServiceQuery::default();
    let listing = || Failure::cluster("list services");
    match command {
        ServiceCommand::List(args) => {
            let mut shown = String::new();
            while args.watch || shown.is_empty() {
                let list = registry
                    .watch(&all, &shown, WAIT)
                    .await
                    .map_err(listing())?;
                if list.etag != shown {
                    render::list(&list, format, output)?;
                    output.flush()?;
                }
                shown = list.etag;
            }
        }
        ServiceCommand::Info(args) => {
            let found = registry
                .get(&args.service, &args.versions.unwrap_or_default())
                .await;
            let found = found.map_err(Failure::cluster(format!(
                "describe service {}",
                args.service
            )))?;
            render::info(&found, format, output)?;
        }
        ServiceCommand::Health => {
            let list = registry.list(&all).await.map_err(listing())?;
            render::health(&list, format, output)?;
            if list.health() == ServiceHealth::Down {
                let message = "a service has no healthy instance".to_owned();
                return Err(Failure::Check { message });
            }
        }
        ServiceCommand::Delete(args) => {
            let service = args.service;
            let deleted = registry.delete(&service).await;
            deleted.map_err(Failure::cluster(format!("delete service {service}")))?;
            match format {
                OutputFormat::Table => output.line(format_args!("deleted service {service}"))?,
                OutputFormat::Json => {
                    output.json(&serde_json::json!({ "deleted": service.as_str() }))?
                }
            }
        }
    }
    Ok(Exit::Done)
}
