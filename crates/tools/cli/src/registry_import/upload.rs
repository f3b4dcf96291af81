//! Executes the plan of an import. Every step can be repeated.

use std::collections::BTreeSet;

use flotilla_client::internal::subjects::{
    self, ConfigureSubjectRequest, DeleteSubjectVersionsRequest, ImportSubjectVersionRequest,
};
use flotilla_client::{Client, ErrorCode, ErrorReason};
use flotilla_types::ErrorChain;

use super::catalog::{Catalog, VersionName};
use super::plan::Plan;
use super::progress::Progress;
use crate::error::CommandError;

/// The versions that the cluster refuses become conflicts of the plan. The plan cannot foresee all of them: the cluster does not show
/// which schema a permanently deleted id has had, and only the cluster checks the limits of references.
pub(super) async fn upload(
    plan: &mut Plan,
    catalog: &Catalog,
    client: &Client,
    progress: &mut Progress<'_>,
) -> Result<(), CommandError> {
    let total = plan.additions.len();
    let mut refused = BTreeSet::<VersionName>::new();
    for (done, name) in plan.additions.iter().enumerate() {
        let version = catalog.versions[name];
        let schema = &catalog.schemas[&version.id];
        if let Some(target) = schema
            .targets
            .iter()
            .find(|target| refused.contains(*target))
        {
            plan.conflicts
                .push(format!("{name}: it refers to {target}, which is refused"));
            refused.insert(name.clone());
            continue;
        }
        let request = ImportSubjectVersionRequest {
            subject: name.subject.to_string(),
            source: Some(schema.source.clone()),
            id: version.id.get(),
            version: Some(name.number),
            guid: schema.guid.map(|guid| guid.to_string()),
            deleted: version.is_deleted,
            requires_import_mode: false,
        };
        match subjects::call(client, request).await {
            Ok(_) => {}
            // A second run would stop here again, and never import the others.
            Err(error)
                if error.reason() == Some(ErrorReason::NotPermittedForSubject)
                    || error.code() == ErrorCode::SchemaInvalid =>
            {
                plan.conflicts
                    .push(format!("{name}: {}", ErrorChain(&error)));
                refused.insert(name.clone());
            }
            Err(error) => {
                let imported = done - refused.len();
                if imported > 0 {
                    progress.output.note(format_args!(
                        "{imported} of {total} versions are imported; the same command continues with the others"
                    ));
                }
                return Err(CommandError::cluster(format!("import {name}"))(error));
            }
        }
        progress.show("versions imported", done + 1, total);
    }
    plan.additions.retain(|name| !refused.contains(name));
    for name in &plan.deletions {
        let request = DeleteSubjectVersionsRequest {
            subject: name.subject.to_string(),
            version: Some(name.number),
            permanent: false,
        };
        let deleted = subjects::delete(client, request).await;
        deleted.map_err(CommandError::cluster(format!(
            "delete {name}, as the other registry has done"
        )))?;
    }
    for (done, (subject, settings)) in plan.settings.iter().enumerate() {
        let request = ConfigureSubjectRequest {
            subject: subject.as_ref().map(ToString::to_string),
            set: Some(settings.clone()),
            ..Default::default()
        };
        let operation = match subject {
            Some(subject) => format!("import the settings of subject {subject}"),
            None => "import the defaults for subjects".to_owned(),
        };
        subjects::call(client, request)
            .await
            .map_err(CommandError::cluster(operation))?;
        progress.show("settings imported", done + 1, plan.settings.len());
    }
    Ok(())
}
