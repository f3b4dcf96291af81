//! The calls that delete versions, and that change settings.

use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{SettingsChange, SubjectCommand};

use super::service::{SubjectService, deadline};
use super::{messages, rights};
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors::from_subject_rejection;
use crate::core::origin::Origin;

impl Call for v1::DeleteSubjectVersionsRequest {
    type Service = SubjectService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::AfterLookup
    }

    fn audit(&self) -> Audit {
        let entry = rights::audit_entry("DeleteSubjectVersions", &self.subject);
        Audit::Entry(entry.with("permanent", self.permanent))
    }

    fn amend_audit(change: Change, response: &Self::Response) -> Option<Change> {
        Some(change.with_list("versions", &response.versions))
    }
}

impl LocalCall for v1::DeleteSubjectVersionsRequest {
    async fn handle(
        self,
        service: &SubjectService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let name =
            rights::allowed_subject(&service.node, &origin, AccessAction::Alter, &self.subject)?;
        if self.permanent {
            rights::allow_making_unreadable(&service.node, &origin, &name)?;
        }
        let deadline = deadline();
        loop {
            let table = service.registry_to_change().await?.table;
            let deletion = match self.version {
                None => table.plan_subject_deletion(&name, self.permanent),
                Some(0) => table.plan_version_deletion(&name, None, self.permanent),
                number => table.plan_version_deletion(&name, number, self.permanent),
            };
            let deletion = deletion.map_err(|rejection| from_subject_rejection(&rejection))?;
            let versions = deletion.versions.clone();
            if service
                .change(SubjectCommand::Delete(deletion), deadline)
                .await?
            {
                return Ok(v1::DeleteSubjectVersionsResponse { versions });
            }
        }
    }
}

impl Call for v1::ConfigureSubjectRequest {
    type Service = SubjectService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        match self.subject {
            Some(_) => Access::AfterLookup,
            None => Access::Needs(AccessAction::Alter, Resource::Cluster),
        }
    }

    fn audit(&self) -> Audit {
        let entry = match &self.subject {
            Some(subject) => rights::audit_entry("ConfigureSubject", subject),
            None => Change::new("ConfigureSubject", Resource::Cluster),
        };
        let set = self.set.clone().unwrap_or_default();
        let resets = [
            ("compatibility", self.reset_compatibility),
            ("mode", self.reset_mode),
        ];
        let resets = resets.into_iter().filter(|(_, is_reset)| *is_reset);
        let metadata = [
            ("default", set.default_metadata.is_some()),
            ("override", set.override_metadata.is_some()),
        ];
        let metadata = metadata.into_iter().filter(|(_, is_set)| *is_set);
        let metadata = Vec::from_iter(metadata.map(|(name, _)| name)).join(",");
        let entry = entry
            .with_some("metadata", (!metadata.is_empty()).then_some(metadata))
            .with_some("compatibility", set.compatibility)
            .with_some("mode", set.mode)
            .with_some("normalize", set.normalize)
            .with_list("reset", resets.map(|(name, _)| name));
        Audit::Entry(entry)
    }
}

impl LocalCall for v1::ConfigureSubjectRequest {
    async fn handle(
        self,
        service: &SubjectService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let allowed =
            |name| rights::allowed_subject(&service.node, &origin, AccessAction::Alter, name);
        let mut change = SettingsChange {
            subject: self.subject.as_deref().map(allowed).transpose()?,
            set: messages::read_settings(&self.set.clone().unwrap_or_default())?,
            resets_compatibility: self.reset_compatibility,
            resets_mode: self.reset_mode,
            is_forced: self.force,
            payer: service.payer(&origin),
        };
        // Some clients always send empty metadata, and there is none to remove yet.
        if service.node.state().format_level() < SubjectCommand::METADATA_LEVEL {
            change
                .set
                .default_metadata
                .take_if(|metadata| metadata.is_empty());
            change
                .set
                .override_metadata
                .take_if(|metadata| metadata.is_empty());
        }
        let table = service.registry_to_change().await?.table;
        let previous = match &change.subject {
            None => messages::defaults(&table),
            Some(name) => {
                let own = table.subject(name).map(|subject| &subject.settings);
                own.map(messages::settings).unwrap_or_default()
            }
        };
        service
            .change(SubjectCommand::Configure(change), deadline())
            .await?;
        Ok(v1::ConfigureSubjectResponse {
            previous: Some(previous),
        })
    }
}
