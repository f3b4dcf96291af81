//! Brings the subjects of a restored topic from the registry of a backup, so that the ids in its records keep their meaning.

use std::collections::BTreeSet;

use flotilla_types::{SchemaId, SubjectName, TopicName};

use super::registration::require_free;
use super::table::RECOVERY_SKIPPED_IDS;
use super::{RegisteredSchema, SubjectRejection, SubjectTable, SubjectVersion};
use crate::metadata::Topic;

impl SubjectTable {
    /// `old_name` is the name of the topic in the backup. Nothing that is here changes.
    pub(in crate::metadata) fn restore_topic(
        &mut self,
        saved: &Self,
        old_name: &TopicName,
        name: &TopicName,
    ) -> Result<(), SubjectRejection> {
        for subject_of in [SubjectName::of_keys, SubjectName::of_values] {
            self.restore_subject(saved, &subject_of(old_name), &subject_of(name))?;
        }
        Ok(())
    }

    /// Also brings the subjects of the topic that are named after records, and those that its settings list. From format level 4 on.
    pub(in crate::metadata) fn restore_all_subjects(
        &mut self,
        saved: &Self,
        old: &Topic,
        name: &TopicName,
    ) -> Result<(), SubjectRejection> {
        let usual = [SubjectName::of_keys, SubjectName::of_values]
            .map(|subject_of| (subject_of(&old.name), subject_of(name)));
        let all = saved.subjects().map(|subject| &subject.name);
        let prefixed = all.filter(|subject| subject.as_str().starts_with(old.name.as_str()));
        let own = prefixed.filter(|subject| subject.topic_of_record().as_ref() == Some(&old.name));
        let further = own
            .chain(old.subjects.names())
            .map(|subject| (subject.clone(), subject.after_renaming(&old.name, name)));
        for (old_name, new_name) in usual.into_iter().chain(further) {
            self.revive(saved, &old_name, &new_name);
            self.restore_subject(saved, &old_name, &new_name)?;
        }
        Ok(())
    }

    /// A subject without a live version becomes as in the backup. The restore of another topic leaves such subjects behind.
    fn revive(&mut self, saved: &Self, old_name: &SubjectName, name: &SubjectName) {
        let (Some(old), Some(own)) = (saved.subject(old_name), self.subject(name)) else {
            return;
        };
        if own.live_versions().next().is_some() {
            return;
        }
        let mut subject = self.draft(name, old.payer.as_ref());
        subject.settings = subject.settings.or(old.settings.clone());
        for version in &mut subject.versions {
            let mut live = old.live_versions();
            version.is_deleted =
                !live.any(|saved| saved.number == version.number && saved.id == version.id);
        }
        self.store(subject);
    }

    /// Brings a schema that restored records name. A subject of no topic comes as a whole, if it can. Otherwise a deleted version
    /// keeps the id readable.
    pub(in crate::metadata) fn restore_id(
        &mut self,
        saved: &Self,
        id: SchemaId,
    ) -> Result<(), SubjectRejection> {
        let subjects = saved.subjects_of(id);
        let Some(old) = subjects.min_by_key(|subject| subject.name.owning_topic().is_some()) else {
            return Ok(());
        };
        let is_present = self.schema(id).is_some();
        if !is_present && old.name.owning_topic().is_none() {
            let mut whole = self.clone();
            if whole.restore_subject(saved, &old.name, &old.name).is_ok() {
                *self = whole;
                return Ok(());
            }
        }
        self.restore_schema(saved, id, &mut BTreeSet::new())?;
        let version = old.versions.iter().find(|version| version.id == id);
        let Some(version) = version.filter(|_| !is_present) else {
            return Ok(());
        };
        let mut subject = self.draft(&old.name, old.payer.as_ref());
        let number = match subject.version(version.number) {
            None => version.number,
            Some(_) => subject.next_number(),
        };
        subject.add(SubjectVersion {
            number,
            is_deleted: true,
            ..*version
        })?;
        self.store(subject);
        Ok(())
    }

    /// The schemas of `saved` whose ids are unknown here, or mean something else.
    pub fn schemas_missing_from<'a>(
        &'a self,
        saved: &'a Self,
    ) -> impl Iterator<Item = &'a RegisteredSchema> {
        (saved.schemas()).filter(|old| {
            self.schema(old.id)
                .is_none_or(|own| own.digest != old.digest)
        })
    }

    /// No new schema gets an id of `saved`, or one that its cluster has probably assigned since. Restored records can also have
    /// the ids of subjects that stay in the backup.
    pub(in crate::metadata) fn skip_ids_of(&mut self, saved: &Self) {
        if saved.has_used_ids() && saved.last_id > self.last_id {
            self.last_id = saved.last_id.saturating_add(RECOVERY_SKIPPED_IDS);
            self.count_change();
        }
    }

    /// The subjects of `saved` that have an id which is unknown here, or means something else.
    pub fn subjects_missing_from<'a>(
        &'a self,
        saved: &'a Self,
    ) -> impl Iterator<Item = &'a SubjectName> {
        let digest = |table: &Self, id| table.schema(id).map(|schema| schema.digest);
        let missing = saved.subjects().filter(move |subject| {
            let mut ids = subject.versions.iter().map(|version| version.id);
            ids.any(|id| digest(self, id) != digest(saved, id))
        });
        missing.map(|subject| &subject.name)
    }

    fn restore_subject(
        &mut self,
        saved: &Self,
        old_name: &SubjectName,
        name: &SubjectName,
    ) -> Result<(), SubjectRejection> {
        let Some(old) = saved.subject(old_name) else {
            return Ok(());
        };
        let mut visited = BTreeSet::new();
        let is_new = self.subject(name).is_none();
        for version in &old.versions {
            self.restore_schema(saved, version.id, &mut visited)?;
        }
        let mut subject = self.draft(name, old.payer.as_ref());
        if is_new {
            subject.settings = old.settings.clone();
        }
        let present: BTreeSet<_> = subject.versions.iter().map(|one| one.id).collect();
        let missing = old.versions.iter().filter(|one| !present.contains(&one.id));
        let (free, taken): (Vec<&SubjectVersion>, Vec<_>) =
            missing.partition(|one| subject.version(one.number).is_none());
        // Beside other versions, they only keep their ids readable: they were never compared with those.
        let has_others = subject
            .live_versions()
            .any(|own| old.version(own.number).is_none_or(|one| one.id != own.id));
        for version in free {
            subject.add(SubjectVersion {
                is_deleted: version.is_deleted || has_others,
                ..*version
            })?;
        }
        for version in taken {
            subject.add(SubjectVersion {
                number: subject.next_number(),
                is_deleted: true,
                ..*version
            })?;
        }
        self.store(subject);
        Ok(())
    }

    /// Clients look references up by subject and version, so these must be the same as in the backup.
    fn restore_schema(
        &mut self,
        saved: &Self,
        id: SchemaId,
        visited: &mut BTreeSet<SchemaId>,
    ) -> Result<(), SubjectRejection> {
        let mut pending = vec![id];
        while let Some(id) = pending.pop() {
            let Some(schema) = saved.schema(id) else {
                continue;
            };
            if !visited.insert(id) {
                continue;
            }
            let is_present = self.schema(id).is_some();
            self.adopt(schema.clone())?;
            if is_present {
                continue;
            }
            for reference in &schema.references {
                let mut subject = self.draft(&reference.subject, schema.payer.as_ref());
                if subject
                    .version(reference.version)
                    .is_some_and(|own| own.id == reference.id)
                {
                    pending.push(reference.id);
                    continue;
                }
                require_free(&subject, reference.version)?;
                let number = Some(reference.version);
                subject.add(*saved.require_version(&reference.subject, number, true)?)?;
                self.store(subject);
                pending.push(reference.id);
            }
        }
        Ok(())
    }
}
