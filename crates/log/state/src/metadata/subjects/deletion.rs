//! Deletes versions: first softly, which keeps their ids readable, and then permanently.

use flotilla_types::{SchemaId, SubjectName};

use super::registration::require_revision;
use super::{Deletion, Subject, SubjectRejection, SubjectSettings, SubjectTable};
use crate::metadata::{MetadataState, WorkKind};

impl SubjectTable {
    /// Selects all versions of a subject.
    pub fn plan_subject_deletion(
        &self,
        name: &SubjectName,
        is_permanent: bool,
    ) -> Result<Deletion, SubjectRejection> {
        let subject = self.require_subject(name, true)?;
        let live: Vec<_> = subject.live_versions().map(|one| one.number).collect();
        let all = subject.versions.iter().map(|one| one.number);
        let name = name.clone();
        match (is_permanent, live.is_empty()) {
            (false, false) => Ok(deletion(subject, live, is_permanent)),
            (true, true) => Ok(deletion(subject, all.collect(), is_permanent)),
            (false, true) => Err(SubjectRejection::SubjectSoftDeleted { subject: name }),
            (true, false) => Err(SubjectRejection::SubjectNotSoftDeleted { subject: name }),
        }
    }

    /// Selects one version of a subject, or else the latest one.
    pub fn plan_version_deletion(
        &self,
        name: &SubjectName,
        number: Option<u32>,
        is_permanent: bool,
    ) -> Result<Deletion, SubjectRejection> {
        let includes_deleted = is_permanent || number.is_some();
        let found = self.require_version(name, number, includes_deleted)?;
        let version = found.number;
        if found.is_deleted == is_permanent {
            let subject = self.require_subject(name, true)?;
            return Ok(deletion(subject, vec![version], is_permanent));
        }
        let subject = name.clone();
        Err(if is_permanent {
            SubjectRejection::VersionNotSoftDeleted { subject, version }
        } else {
            SubjectRejection::VersionSoftDeleted { subject, version }
        })
    }

    pub(super) fn delete(&mut self, deletion: &Deletion) -> Result<(), SubjectRejection> {
        let before = self.draft(&deletion.subject, None);
        require_revision(&before, deletion.revision)?;
        self.require_mode(&before.name, |mode| !mode.is_read_only())?;
        let is_selected = |number: u32| deletion.versions.binary_search(&number).is_ok();
        let mut subject = before.clone();
        if deletion.is_permanent {
            (subject.versions).retain(|version| !is_selected(version.number));
        } else {
            for version in &mut subject.versions {
                version.is_deleted |= is_selected(version.number);
            }
            if subject.live_versions().next().is_none() {
                subject.settings = SubjectSettings::default();
            }
        }
        self.store(subject);
        // Checked afterwards, so that versions which are deleted together may refer to each other.
        for version in before.versions.iter().filter(|one| is_selected(one.number)) {
            let referrers = self.referrers_of_version(&before.name, version);
            let mut ids = referrers.map(|schema| schema.id);
            if let Some(id) = ids.find(|id| deletion.is_permanent || self.is_live(*id)) {
                return Err(self.referenced(&before.name, version.number, id));
            }
        }
        Ok(())
    }

    fn referenced(&self, subject: &SubjectName, version: u32, by: SchemaId) -> SubjectRejection {
        SubjectRejection::Referenced {
            subject: subject.clone(),
            version,
            by,
            is_deleted: !self.is_live(by),
        }
    }
}

impl MetadataState {
    /// The records of a topic that validates, or of a connector, must stay readable.
    pub(super) fn refuse_deletion_in_use(
        &self,
        deletion: &Deletion,
    ) -> Result<(), SubjectRejection> {
        let Some(subject) = self.subjects.subject(&deletion.subject) else {
            return Ok(());
        };
        if !deletion.is_permanent {
            return Ok(());
        }
        let mut listing = self.topics_listing(&subject.name);
        let validating = (self.topic_validating_with(&subject.name))
            .or_else(|| listing.find(|topic| topic.validates_with(&subject.name)));
        if let Some(topic) = validating {
            return Err(SubjectRejection::UsedByTopic {
                subject: subject.name.clone(),
                topic: topic.name.clone(),
            });
        }
        let mut connectors = self.work.of_kind(WorkKind::Connector);
        match connectors.find(|(id, _)| subject.has_connector(id.name.as_str())) {
            Some((id, _)) => Err(SubjectRejection::UsedByConnector {
                subject: subject.name.clone(),
                connector: id.name.clone(),
            }),
            None => Ok(()),
        }
    }
}

fn deletion(subject: &Subject, versions: Vec<u32>, is_permanent: bool) -> Deletion {
    Deletion {
        subject: subject.name.clone(),
        revision: subject.revision,
        versions,
        is_permanent,
    }
}
