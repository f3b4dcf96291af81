//! `quota`: list, describe, set, delete.

mod arguments;
mod render;

use flotilla_client::admin::{Quota, QuotaOptions, QuotaUpdate};
use flotilla_client::{Admin, ErrorCode, QuotaKind, QuotaLimits};

use crate::Exit;
use crate::context::Context;
use crate::error::CommandError;

pub(crate) use arguments::QuotaCommand;

pub(crate) async fn run(command: QuotaCommand, context: Context<'_>) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let admin = global.admin().await?;
    match command {
        QuotaCommand::List => render::quotas(&list(&admin).await?, global.output, output)?,
        QuotaCommand::Describe { principal } => {
            let usage = admin.describe_quota_usage(principal.as_deref()).await;
            let usage = usage.map_err(CommandError::cluster("describe the quota"))?;
            render::usage(&usage, global.output, output)?;
        }
        QuotaCommand::Set(args) => {
            let update = QuotaUpdate::new(args.principal, args.limits.to_limits(), Vec::new());
            let options = QuotaOptions::default().force(args.force);
            let quotas = admin.change_quotas(&[update], options).await;
            let hint =
                "`flotilla key list` shows the keys, and --force sets a quota for a future one";
            let failed =
                CommandError::cluster_with_hint("set the quota", ErrorCode::UnknownKey, hint);
            render::quotas(&quotas.map_err(failed)?, global.output, output)?;
        }
        QuotaCommand::Delete { principal, kinds } => {
            let before = list(&admin).await?;
            let mut update = QuotaUpdate::delete(&principal);
            if !kinds.is_empty() {
                update.unset = kinds;
            }
            let quotas = admin
                .change_quotas(&[update], QuotaOptions::default())
                .await;
            let quotas = quotas.map_err(CommandError::cluster("delete the quota"))?;
            if before.iter().all(|quota| quota.principal != principal) {
                output.note(format_args!(
                    "{principal} has no quota of its own: nothing was changed"
                ));
            }
            render::quotas(&quotas, global.output, output)?;
        }
    }
    Ok(Exit::Done)
}

/// Reads the value of one limit. Sizes can have a unit.
pub(crate) fn parse_limit(kind: QuotaKind, text: &str) -> Result<QuotaLimits, String> {
    let value = kind.read(text).ok_or_else(|| kind.expected())?;
    let limits = QuotaLimits::default().with(kind, value);
    limits.map_err(|error| error.to_string())
}

async fn list(admin: &Admin) -> Result<Vec<Quota>, CommandError> {
    let quotas = admin.list_quotas().await;
    quotas.map_err(CommandError::cluster("list the quotas"))
}
