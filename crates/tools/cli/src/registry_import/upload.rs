//! Executes the plan of an import. Every step can be repeated.

use flotilla_client::Client;
use flotilla_client::internal::subjects::{
    self, ConfigureSubjectRequest, DeleteSubjectVersionsRequest, ImportSubjectVersionRequest,
};

use super::catalog::Catalog;
use super::plan::Plan;
use super::progress::Progress;
use crate::error::CommandError;

pub(super) async fn upload(
    plan: &Plan,
    catalog: &Catalog,
    client: &Client,
    progress: &mut Progress<'_>,
) -> Result<(), CommandError> {
    let total = plan.additions.len();
    for (done, name) in plan.additions.iter().enumerate() {
        let version = catalog.versions[name];
        let schema = &catalog.schemas[&version.id];
        let request = ImportSubjectVersionRequest {
            subject: name.subject.to_string(),
            source: Some(schema.source.clone()),
            id: version.id.get(),
            version: Some(name.number),
            guid: schema.guid.map(|guid| guid.to_string()),
            deleted: version.is_deleted,
            requires_import_mode: false,
        };
        if let Err(error) = subjects::call(client, request).await {
            if done > 0 {
                progress.output.note(format_args!(
                    "{done} of {total} versions are imported; the same command continues with the others"
                ));
            }
            return Err(CommandError::cluster(format!("import {name}"))(error));
        }
        progress.show("versions imported", done + 1, total);
    }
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
