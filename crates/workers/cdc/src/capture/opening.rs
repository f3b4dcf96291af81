//! Makes sure that the publication and the replication slot of a connector exist, and finds out which tables have to be copied.

use flotilla_cdc_config::{ConnectorSettings, CopyMode};
use flotilla_client::admin::{ConnectorDescription, ConnectorPhase, ConnectorRequest};
use flotilla_postgres::{Lsn, Session, Source};

use super::new_tables::{Published, copy_event, copy_of_new};
use super::progress_log::ProgressLog;
use crate::copy::Delivered;
use crate::error::CaptureError;
use crate::progress::{Event, Progress};
use crate::publication::{self, Publication, publish, selected_tables};
use crate::report::Report;
use crate::setup::{self, Slot};

pub(super) struct SlotOpener<'a> {
    pub(super) session: &'a Session,
    pub(super) source: &'a Source,
    pub(super) report: &'a Report,
    pub(super) settings: &'a ConnectorSettings,
    pub(super) delivered: &'a Delivered,
}

impl SlotOpener<'_> {
    /// Creates a slot only at the first start, or if all tables are to be copied again: a new slot lacks the changes since the old
    /// one was lost. Returns which selected tables are not captured.
    pub(super) async fn open(
        &self,
        connector: &ConnectorDescription,
        progress: &mut ProgressLog,
    ) -> Result<String, CaptureError> {
        let (session, settings, report) = (self.session, self.settings, self.report);
        let system = setup::check_server(session).await?;
        let found = setup::find_slot(session, &settings.slot).await?;
        let publication = Publication::find(session, &settings.publication).await?;
        let has_publication = publication.is_some() && !report.had_no_publication();
        let before = progress.current();
        let loss = loss(before, settings, found.as_ref(), has_publication, &system);
        let copy_request = copy_request(before, connector);
        if let Some(loss) = &loss
            && copy_request.is_none()
        {
            let name = &connector.name;
            let advice = format!("`flotilla connector resnapshot {name}` copies all tables again");
            let message = format!("{loss}, so changes may be missing: {advice}");
            return Err(CaptureError::Permanent(message));
        }
        check_owner(before, &settings.slot, found.as_ref(), &system)?;
        // A failure may have interrupted the creation of a slot. Then it is unknown which rows the stream has.
        let is_new = loss.is_some() || !before.has_slot;
        if is_new {
            drop_former_slot(session, before, &settings.slot, &system).await?;
            if found.is_some() {
                setup::drop_slot(session, &settings.slot).await?;
            }
            progress.apply(Event::NewSlot {
                system,
                has_hashed_names: true,
                name: settings.slot.clone(),
            });
        }
        self.save(progress).await?;
        let selected = selected_tables(session, settings).await?;
        let published = publish(session, settings, &selected).await?;
        if is_new {
            self.delivered.clear();
            let detail =
                "creating the replication slot, which waits until open transactions have ended";
            report.set_phase(ConnectorPhase::Starting, detail);
            let earlier = self.create_slot(progress).await?;
            let request = copy_request.unwrap_or_default();
            let copy = copy_event(settings, published.tables, request, Published::WithSlot);
            progress.apply(copy);
            progress.apply(Event::SlotCreated { earlier });
            report.note_new_slot(progress.current().own_slot());
        } else {
            let confirmed = found.map_or_else(Lsn::default, |slot| slot.confirmed);
            self.delivered.keep_before(confirmed);
            let new = new_tables(settings, &published, progress.current());
            if !new.is_empty() {
                let copy = copy_of_new(session, settings, self.delivered, new).await?;
                progress.apply(copy);
            }
        }
        forget_former_outboxes(settings, progress);
        self.save(progress).await?;
        Ok(published.left_out)
    }

    /// Returns which transactions the slot leaves out. From the moment before the attempt, a slot with this name belongs to the
    /// connector, unless the server refuses to create it.
    async fn create_slot(&self, progress: &mut ProgressLog) -> Result<String, CaptureError> {
        progress.apply(Event::CreateSlot { begins: true });
        self.save(progress).await?;
        let created =
            flotilla_postgres::create_slot(self.source, self.session, &self.settings.slot).await;
        if created.as_ref().is_err_and(|error| error.state().is_some()) {
            progress.apply(Event::CreateSlot { begins: false });
            self.save(progress).await?;
        }
        created.map_err(setup::creation_error)
    }

    /// Saves the progress, and then reports the slot.
    async fn save(&self, progress: &mut ProgressLog) -> Result<(), CaptureError> {
        progress.save_all().await?;
        self.report.note_slot(progress.current().own_slot());
        Ok(())
    }
}

/// Fails if there is a slot with this name that the connector has not created.
fn check_owner(
    progress: &Progress,
    name: &str,
    found: Option<&Slot>,
    system: &str,
) -> Result<(), CaptureError> {
    let own = progress.own_slot();
    let has_own = own.is_own && setup::is_same_system(system, &own.system);
    let is_own = has_own && (own.name.is_empty() || own.name == name);
    match found {
        Some(slot) if !is_own => Err(CaptureError::Permanent(format!(
            "replication slot {name} exists already (database {}, plug-in {}): set slot.name to another name, or drop \
             it with SELECT pg_drop_replication_slot('{name}')",
            slot.database, slot.plugin
        ))),
        _ => Ok(()),
    }
}

/// Drops the slot that the connector had under another name, because it would never be read again.
async fn drop_former_slot(
    session: &Session,
    progress: &Progress,
    name: &str,
    system: &str,
) -> Result<(), CaptureError> {
    let former = &progress.slot_name;
    let has_own = progress.own_slot().is_own;
    if has_own
        && !former.is_empty()
        && former != name
        && setup::is_same_system(system, &progress.system)
    {
        setup::drop_slot(session, former).await?;
    }
    Ok(())
}

/// Tables whose rows the stream does not have.
fn new_tables(
    settings: &ConnectorSettings,
    published: &publication::Published,
    progress: &Progress,
) -> Vec<String> {
    let mut new = published.new_tables(progress);
    // They can have been created long before they were selected. Of an outbox, only new rows have events then.
    let selected_later = published.complete_tables(progress).into_iter();
    new.extend(selected_later.filter(|table| !settings.is_outbox(table)));
    new
}

/// The rows of these tables are no longer routed, so they must not count as stored later.
fn forget_former_outboxes(settings: &ConnectorSettings, progress: &mut ProgressLog) {
    let current = progress.current();
    let copies = current.copies.iter().filter(|copy| copy.is_outbox);
    let outboxes = current
        .complete
        .iter()
        .chain(copies.map(|copy| &copy.table));
    let is_left =
        |table: &&String| !settings.is_outbox(table) || settings.copy == CopyMode::InitialOnly;
    let tables: Vec<_> = outboxes.filter(is_left).cloned().collect();
    if !tables.is_empty() {
        progress.apply(Event::NoOutboxes { tables });
    }
}

/// Why the slot does not have all changes since the latest confirmed one.
fn loss(
    progress: &Progress,
    settings: &ConnectorSettings,
    found: Option<&Slot>,
    has_publication: bool,
    system: &str,
) -> Option<String> {
    if progress.may_lack_changes == Some(true) {
        return Some(
            "the cluster was recovered from a lost majority, and the database does not send confirmed changes again"
                .to_owned(),
        );
    }
    if !progress.has_slot {
        return None;
    }
    let (name, database) = (&settings.slot, &settings.database.name);
    if !setup::is_same_system(system, &progress.system) {
        let old = &progress.slot_name;
        let left = match old.is_empty() {
            true => "its replication slot is left there".to_owned(),
            false => format!("its replication slot {old} is left there"),
        };
        return Some(format!(
            "the connector is connected to another database cluster than before ({left}; drop it with \
             pg_drop_replication_slot)"
        ));
    }
    if !progress.slot_name.is_empty() && progress.slot_name != *name {
        let old = &progress.slot_name;
        return Some(format!("slot.name was {old} before"));
    }
    match found {
        None => Some(format!("replication slot {name} does not exist any more")),
        Some(slot) if slot.wal_status == "lost" => Some(format!(
            "the database has removed the log that replication slot {name} needs, because of max_slot_wal_keep_size"
        )),
        Some(slot) if slot.database != *database => Some(format!(
            "replication slot {name} has the changes of database {}, not of {database}",
            slot.database
        )),
        Some(_) if !has_publication => Some(format!(
            "publication {} was dropped, and PostgreSQL cannot read the log of the time without it",
            settings.publication
        )),
        Some(_) => None,
    }
}

/// The new request to copy all tables, if there is one.
fn copy_request(progress: &Progress, connector: &ConnectorDescription) -> Option<u64> {
    let requests = connector.requests.iter().rev();
    let mut requests = requests.filter(|(number, request)| {
        let is_new = **number > progress.last_request;
        is_new && matches!(request, ConnectorRequest::CopyAgain { tables } if tables.is_empty())
    });
    requests.next().map(|(number, _)| *number)
}
