//! The owners of subscriptions and connectors: `set-owner`, and what a change of rules or keys would stop.

use clap::Args;
use flotilla_api_json::AccessPreviewBody;
use flotilla_client::admin::{AccessChange, AccessPreview, NewOwner};
use flotilla_client::{Admin, ErrorCode, WorkName};

use super::arguments::parse_claim;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::{Exit, Output};

#[derive(Args, Clone, Debug)]
pub struct OwnerArgs {
    /// Name of the subscription or connector
    #[arg(value_parser = WorkName::parse)]
    pub(crate) name: WorkName,
    /// A principal such as key:billing, or administrators; needs the right to alter access [default: the caller]
    owner: Option<String>,
    /// Scope of the owner's token; can be repeated
    #[arg(long = "scope", value_name = "SCOPE", requires = "owner")]
    scopes: Vec<String>,
    /// Claim of the owner's token; can be repeated
    #[arg(long = "claim", value_name = "NAME=VALUE", requires = "owner", value_parser = parse_claim)]
    claims: Vec<(String, String)>,
}

impl OwnerArgs {
    pub(crate) fn new_owner(&self) -> NewOwner {
        let mut owner = NewOwner::default();
        owner.name.clone_from(&self.owner);
        owner.scopes.clone_from(&self.scopes);
        owner.claims.clone_from(&self.claims);
        owner
    }
}

/// Prints the effects of a change on stderr, before it is made. Access must be revocable even if they are unknown.
pub(crate) async fn warn(
    admin: &Admin,
    change: AccessChange,
    output: &mut Output,
) -> AccessPreview {
    let preview = match admin.preview_access_change(change).await {
        Ok(preview) => preview.unwrap_or_default(),
        // The change itself fails with the same error.
        Err(error)
            if matches!(
                error.code(),
                ErrorCode::PermissionDenied | ErrorCode::InvalidArgument
            ) =>
        {
            AccessPreview::default()
        }
        Err(error) => {
            output.note(format_args!(
                "warning: it is unknown which subscriptions and connectors this affects: {error}"
            ));
            AccessPreview::default()
        }
    };
    for line in lines(&preview) {
        output.note(format_args!("warning: {line}"));
    }
    preview
}

/// Prints the effects of a change that is not made.
pub(super) async fn dry_run(
    admin: &Admin,
    change: AccessChange,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let preview = admin.preview_access_change(change).await;
    let preview = preview.map_err(CommandError::cluster("preview the change"))?;
    let preview = preview.ok_or_else(|| {
        CommandError::usage("--dry-run needs a node of this release: upgrade the nodes")
    })?;
    let lines = lines(&preview);
    match format {
        OutputFormat::Json => output.json(&AccessPreviewBody::from(preview))?,
        OutputFormat::Table if lines.is_empty() => {
            output.line("no subscription or connector will stop")?
        }
        OutputFormat::Table => lines.iter().try_for_each(|line| output.line(line))?,
    }
    Ok(Exit::Done)
}

fn lines(preview: &AccessPreview) -> Vec<String> {
    let stops = preview.stops.iter().map(|work| {
        format!(
            "{} {} will stop, because it belongs to {} and {}",
            work.kind, work.name, work.owner, work.reason
        )
    });
    stops.chain(preview.warnings.iter().cloned()).collect()
}
