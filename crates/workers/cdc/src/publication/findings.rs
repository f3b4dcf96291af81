//! The doctor's findings about tables and the publication. Their SQL is meant to be run in the order of the findings.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_cdc_config::{ConnectorSettings, Operation, PublicationMode};
use flotilla_client::admin::{ConnectorFinding, FindingLevel};
use flotilla_postgres::{PostgresError, Session, quote_identifier, quote_literal};

use super::catalog::{CatalogTable, Identity};
use super::definition::{OPERATIONS, OWN_COMMENT, Publication, row_filter};
use super::obstacle::Obstacle;
use super::remedy::{PARTITION_TRIGGER, Remedies, partition_trigger, set_full};
use super::survey::{Sorted, Survey};
use super::{NOTHING_SELECTED, creation, guard, mismatch, unmatched_warning};

/// Tables with the same finding are named up to this number.
const NAMES_MAX: usize = 20;
/// Limit of the SQL of all findings.
const SQL_BYTES_MAX: usize = 64 << 10;

/// Collects findings. Each statement is printed once.
#[derive(Default)]
struct Findings {
    list: Vec<ConnectorFinding>,
    printed: BTreeSet<String>,
    sql_bytes: usize,
}

pub(crate) async fn diagnose(
    session: &Session,
    settings: &ConnectorSettings,
) -> Result<Vec<ConnectorFinding>, PostgresError> {
    let survey = Survey::take(session, settings).await?;
    let (sorted, mut findings) = (survey.sort(), Findings::default());
    let is_planned = check_creation(session, &survey, &sorted, &mut findings).await?;
    let mut filters = BTreeMap::new();
    for (id, entry) in &survey.publication.entries {
        if entry.has_filter() && entry.columns.is_some() {
            let filter = row_filter(session, &settings.publication, *id).await?;
            filters.extend(filter.map(|filter| (*id, filter)));
        }
    }
    let remedies = Remedies {
        survey: &survey,
        filters,
        is_planned,
    };
    match sorted.captured.len() + sorted.addable.len() + sorted.left_out.len() {
        0 => findings.add(FindingLevel::Warning, NOTHING_SELECTED.to_owned(), []),
        count => findings.add(FindingLevel::Ok, format!("selected tables: {count}"), []),
    }
    if let Some(warning) = unmatched_warning(&survey) {
        findings.add(FindingLevel::Warning, warning, []);
    }
    check_harm(&remedies, &mut findings);
    check_tables(&remedies, &sorted, &mut findings);
    check_operations(&remedies, &sorted, &mut findings);
    check_mismatch(&survey, &sorted, &mut findings);
    check_later_partitions(session, &survey, &sorted, &mut findings).await?;
    check_later_columns(session, &survey, &sorted, &mut findings).await?;
    Ok(findings.list)
}

/// Returns whether the connector is going to create the publication.
async fn check_creation(
    session: &Session,
    survey: &Survey<'_>,
    sorted: &Sorted<'_>,
    findings: &mut Findings,
) -> Result<bool, PostgresError> {
    let settings = survey.settings;
    let name = &settings.publication;
    if survey.exists {
        findings.add(FindingLevel::Ok, format!("publication {name} exists"), []);
        return Ok(false);
    }
    let rights = "SELECT rolsuper OR rolname IN (SELECT current_user FROM pg_catalog.pg_roles WHERE rolname IN \
                  ('rds_superuser', 'cloudsqlsuperuser', 'azure_pg_admin') AND pg_has_role(oid, 'MEMBER')), \
                  has_database_privilege(current_database(), 'CREATE') FROM pg_catalog.pg_roles \
                  WHERE rolname = current_user";
    let rights = session.row(rights).await?.unwrap_or_default();
    let mut left_out = sorted.left_out.iter();
    let has_foreign = left_out.any(|(table, obstacle)| {
        *obstacle != Obstacle::Inherits && survey.right_obstacle(table).is_some()
    });
    let problem = match settings.publication_mode {
        PublicationMode::Disabled => format!("publication {name} does not exist"),
        _ if survey.catalog.is_standby => {
            format!("publication {name} does not exist, and only the primary server can create it")
        }
        PublicationMode::AllTables if !rights.is_true(0) => {
            "only a superuser can create a publication for all tables".to_owned()
        }
        PublicationMode::Filtered if has_foreign => {
            "the user cannot publish tables of other users: let a superuser do it".to_owned()
        }
        PublicationMode::Filtered | PublicationMode::NoTables if !rights.is_true(1) => {
            let database = quote_identifier(&settings.database.name);
            let user = quote_identifier(&settings.database.user);
            let grant = format!("GRANT CREATE ON DATABASE {database} TO {user};");
            let problem = "the user may not create a publication".to_owned();
            findings.add(FindingLevel::Error, problem, [grant]);
            return Ok(true);
        }
        _ => {
            let message = "the connector can create its publication".to_owned();
            findings.add(FindingLevel::Ok, message, []);
            return Ok(true);
        }
    };
    // The findings about the other tables add them.
    let sql = creation(settings, &survey.publication, &sorted.addable);
    findings.add(FindingLevel::Error, problem, [sql]);
    Ok(false)
}

fn check_harm(remedies: &Remedies<'_>, findings: &mut Findings) {
    let (survey, publication) = (remedies.survey, &remedies.survey.publication);
    let (level, what) = match survey.exists {
        true => (FindingLevel::Error, "makes"),
        false => (FindingLevel::Warning, "will make"),
    };
    for (harm, tables) in grouped(survey.harmed(publication)) {
        let (names, reason) = (names(&tables), harm.reason());
        let message = format!("the publication {what} UPDATE and DELETE fail: {names} {reason}");
        let sql = tables
            .iter()
            .flat_map(|table| remedies.for_harmed(publication, table));
        findings.add(level, message, sql);
    }
}

fn check_tables(remedies: &Remedies<'_>, sorted: &Sorted<'_>, findings: &mut Findings) {
    let survey = remedies.survey;
    let with = |obstacle: &dyn Fn(&CatalogTable) -> Option<Obstacle>| {
        let captured = sorted.captured.iter();
        grouped(captured.filter_map(|table| Some((*table, obstacle(table)?))))
    };
    let kinds = [
        ("cannot be copied", with(&|one| survey.read_obstacle(one))),
        (
            "not captured completely",
            with(&|one| survey.shortcoming(one)),
        ),
        ("not captured", grouped(sorted.left_out.iter().copied())),
    ];
    for (what, groups) in kinds {
        for (obstacle, tables) in groups {
            let level = match obstacle {
                Obstacle::Harm(_)
                | Obstacle::GeneratedKey
                | Obstacle::Unlogged
                | Obstacle::UnloggedPartition
                | Obstacle::Inherits
                | Obstacle::NotFiltered => FindingLevel::Warning,
                _ => FindingLevel::Error,
            };
            let message = format!("{what}: {} {}", names(&tables), obstacle.reason());
            let sql = tables
                .iter()
                .flat_map(|table| remedies.for_obstacle(table, obstacle));
            findings.add(level, message, sql);
        }
    }
}

/// Finds operations that the configuration asks for and the publication leaves out.
fn check_operations(remedies: &Remedies<'_>, sorted: &Sorted<'_>, findings: &mut Findings) {
    let (survey, settings) = (remedies.survey, remedies.survey.settings);
    let mut tables = sorted.captured.iter();
    let has_rows = tables.any(|table| !settings.is_outbox(&table.full_name()));
    let is_wanted = |operation: &Operation| {
        (has_rows || *operation == Operation::Insert) && !settings.skipped.contains(operation)
    };
    let mut widened: Publication = survey.publication.clone();
    let mut missing = Vec::new();
    for (operation, name) in OPERATIONS {
        if is_wanted(&operation) && widened.operations.insert(operation) {
            missing.push(name);
        }
    }
    if missing.is_empty() {
        return;
    }
    let all = OPERATIONS.iter().filter(|(one, _)| widened.publishes(*one));
    let all = all.map(|(_, name)| *name).collect::<Vec<_>>().join(", ");
    let harmed = survey.harmed(&widened);
    let first = harmed
        .iter()
        .flat_map(|(table, _)| remedies.for_harmed(&widened, table));
    let message = format!(
        "the publication does not send {}: change it, or list them in skipped.operations",
        missing.join(", ")
    );
    let sql = first.chain(remedies.set(&format!("publish = '{all}'")));
    findings.add(FindingLevel::Warning, message, sql);
}

fn check_mismatch(survey: &Survey<'_>, sorted: &Sorted<'_>, findings: &mut Findings) {
    if !survey.exists {
        return;
    }
    if let Some(message) = mismatch::keeps_all_tables(survey) {
        let name = quote_identifier(&survey.settings.publication);
        let filtered = Publication {
            has_all_tables: false,
            ..survey.publication.clone()
        };
        let create = creation(survey.settings, &filtered, &sorted.captured);
        let comment = quote_literal(OWN_COMMENT);
        let owner = quote_identifier(&survey.settings.database.user);
        let sql = format!(
            "BEGIN; DROP PUBLICATION {name}; {create} COMMENT ON PUBLICATION {name} IS {comment}; \
             ALTER PUBLICATION {name} OWNER TO {owner}; COMMIT;"
        );
        // A comment, because the SQL of all findings must be safe to run. A name can contain a line end.
        let sql = sql.replace(['\n', '\r'], "\n-- ");
        let sql = format!("-- if no other program uses the publication: {sql}");
        findings.add(FindingLevel::Warning, message, [sql]);
    }
    if let Some(message) = mismatch::other_tables(survey) {
        findings.add(FindingLevel::Warning, message, []);
    }
    let withheld = mismatch::withheld(survey, sorted);
    for (table, part) in withheld.iter().take(NAMES_MAX) {
        findings.add(FindingLevel::Warning, part.describe(table), []);
    }
    if withheld.len() > NAMES_MAX {
        let more = withheld.len() - NAMES_MAX;
        let message = format!("the publication leaves out rows or columns in {more} more cases");
        findings.add(FindingLevel::Warning, message, []);
    }
}

/// A new partition gets the primary key of its table, but no other replica identity. It is published at once.
async fn check_later_partitions(
    session: &Session,
    survey: &Survey<'_>,
    sorted: &Sorted<'_>,
    findings: &mut Findings,
) -> Result<(), PostgresError> {
    let (catalog, publication) = (&survey.catalog, &survey.publication);
    let left_out = sorted.left_out.iter().map(|(table, _)| table);
    let wanted: BTreeSet<_> = left_out.chain(&sorted.addable).map(|one| one.id).collect();
    let is_published = |table: &&CatalogTable| {
        wanted.contains(&table.id) || publication.sender(catalog, table).is_some()
    };
    let keyless = catalog.tables().filter(|table| {
        table.is_partitioned && table.parent.is_none() && table.primary_key.is_empty()
    });
    let tables: Vec<_> = keyless.filter(is_published).collect();
    let is_checked =
        publication.publishes(Operation::Update) || publication.publishes(Operation::Delete);
    let Some(first) = tables.first().filter(|_| is_checked) else {
        return Ok(());
    };
    let exists =
        format!("SELECT 1 FROM pg_catalog.pg_event_trigger WHERE evtname = '{PARTITION_TRIGGER}'");
    if session.row(&exists).await?.is_none() {
        let message = format!(
            "UPDATE and DELETE will fail on new partitions until they get a replica identity: {} has no primary key",
            names(&tables)
        );
        let sql = partition_trigger(&first.schema);
        findings.add(FindingLevel::Warning, message, sql);
    }
    Ok(())
}

/// See [`guard`].
async fn check_later_columns(
    session: &Session,
    survey: &Survey<'_>,
    sorted: &Sorted<'_>,
    findings: &mut Findings,
) -> Result<(), PostgresError> {
    let is_full = |table: &&CatalogTable| {
        let leaves = survey.catalog.leaves(table);
        leaves.iter().any(|leaf| {
            leaf.identity == Identity::Full || findings.printed.contains(&set_full(leaf))
        })
    };
    let tables = sorted.captured.iter().chain(&sorted.addable).copied();
    let tables = tables.chain(sorted.left_out.iter().map(|(table, _)| *table));
    let tables: Vec<_> = tables.filter(is_full).collect();
    let publication = &survey.publication;
    let is_checked =
        publication.publishes(Operation::Update) || publication.publishes(Operation::Delete);
    if is_checked && !tables.is_empty() && guard::is_missing(session).await? {
        let message = format!(
            "with REPLICA IDENTITY FULL, UPDATE and DELETE will fail if {} gets a virtual column",
            names(&tables)
        );
        findings.add(FindingLevel::Warning, message, [guard::creation()]);
    }
    Ok(())
}

impl Findings {
    fn add(
        &mut self,
        level: FindingLevel,
        message: String,
        statements: impl IntoIterator<Item = String>,
    ) {
        let mut sql = Vec::new();
        for statement in statements {
            // Later statements rely on earlier ones, so none is printed after the first that is not.
            if self.sql_bytes >= SQL_BYTES_MAX {
                sql.push("-- run the doctor again for the rest".to_owned());
                break;
            }
            if self.printed.insert(statement.clone()) {
                self.sql_bytes += statement.len();
                sql.push(statement);
            }
        }
        self.list.push(ConnectorFinding {
            level,
            message,
            sql: sql.join("\n"),
        });
    }
}

fn grouped<'a, R: Ord>(
    tables: impl IntoIterator<Item = (&'a CatalogTable, R)>,
) -> BTreeMap<R, Vec<&'a CatalogTable>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (table, reason) in tables {
        groups.entry(reason).or_default().push(table);
    }
    groups
}

/// The subject of a sentence in the singular.
fn names(tables: &[&CatalogTable]) -> String {
    let names = tables.iter().take(NAMES_MAX).map(|one| one.full_name());
    let names = names.collect::<Vec<_>>().join(", ");
    match tables.len() {
        ..=1 => names,
        2..=NAMES_MAX => format!("each of {names}"),
        count => format!("each of {names} and {} more", count - NAMES_MAX),
    }
}
