//! The new connector of `connector create`, from a file, from options or from replies at the terminal.

use std::io::Read;
use std::time::Duration;

use flotilla_api_json::read_offsets;
use flotilla_cdc_config::{ConnectorFile, ConnectorSettings, InitialState, Properties};
use flotilla_client::admin::{ConnectorActivity, ConnectorPhase, NewConnector};
use flotilla_client::{Admin, WorkName};

use super::arguments::CreateArgs;
use super::offsets;
use super::variables::with_variables;
use crate::error::CommandError;
use crate::prompt::Prompt;
use crate::source::Source;
use crate::topics::pairs;

const URL: &str = "database.url";
const TABLES: &str = "table.include.list";
const OUTBOX: &str = "outbox";
const IDENTITY: &str = "replica.identity.autoset.values";
/// It applies only to captured tables.
const FULL_FOR_ALL: &str = ".*:FULL";
const START_TIMEOUT: Duration = Duration::from_secs(15);
const START_POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn complete(
    args: CreateArgs,
    input: &mut Box<dyn Read + Send>,
    mut prompt: Prompt<'_>,
) -> Result<NewConnector, CommandError> {
    let (name_in_file, file) = match &args.file {
        Some(file) => {
            read(file, &file.read(input).await?).map(|(name, read)| (name, Some(read)))?
        }
        None => (None, None),
    };
    if args.file.is_none() && args.name.is_none() && prompt.has_user() {
        let parse = |reply: &str| match reply.to_lowercase().as_str() {
            "cdc" => Ok(()),
            _ => Err("enter cdc: it is the only kind of connector"),
        };
        let question = "Kind of connector: cdc captures the changes of a PostgreSQL database";
        prompt.ask(question, Some("cdc"), parse).await?;
    }
    let question = "Name of the connector";
    let name = prompt
        .required(
            args.name.clone().or(name_in_file),
            "<NAME>",
            question,
            WorkName::parse,
        )
        .await?;
    let mut new = NewConnector::new(name, Properties::new());
    new.dry_run = args.dry_run;
    if let Some(file) = file {
        new.properties = file.properties.set;
        new.activity = match file.initial_state {
            InitialState::Running => ConnectorActivity::Running,
            InitialState::Paused => ConnectorActivity::Paused,
            InitialState::Stopped => ConnectorActivity::Stopped,
        };
        if let Some(json) = file.initial_offsets {
            let invalid = |reason| CommandError::file(format!("initial_offsets: {reason}"));
            new.offset = read_offsets(json.as_bytes()).map_err(invalid)?;
        }
    }
    if let Some(file) = &args.offsets {
        new.offset = Some(offsets::read(file, input).await?);
    }
    if args.paused && new.activity == ConnectorActivity::Running {
        new.activity = ConnectorActivity::Paused;
    }
    new.properties = with_options(&new.name, new.properties, args, &mut prompt).await?;
    Ok(new)
}

/// Waits until the topics exist, so that the next command can use them. Returns why they may not.
pub(super) async fn wait_for_start(admin: &Admin, name: &WorkName) -> Option<String> {
    let starting = async {
        loop {
            let (connector, details) = admin.describe_connector_details(name).await.ok()?;
            match connector.state {
                Some(state) if state.phase == ConnectorPhase::Starting => {}
                Some(state) => {
                    let is_failure =
                        [ConnectorPhase::Failing, ConnectorPhase::Stopped].contains(&state.phase);
                    let (phase, detail) = (state.phase.as_str(), state.detail);
                    return (!details.is_finished && (is_failure || !detail.is_empty()))
                        .then(|| format!("connector {name} is {phase}: {detail}"));
                }
                None => {}
            }
            tokio::time::sleep(START_POLL_INTERVAL).await;
        }
    };
    let started = tokio::time::timeout(START_TIMEOUT, starting).await;
    started.unwrap_or_else(|_| {
        Some(format!(
            "connector {name} is still starting, so its topics may not exist yet: see `flotilla connector status {name}`"
        ))
    })
}

/// Adds the options and the replies of the user to the properties of a file.
async fn with_options(
    name: &WorkName,
    mut properties: Properties,
    args: CreateArgs,
    prompt: &mut Prompt<'_>,
) -> Result<Properties, CommandError> {
    let given = pairs(args.config)?;
    let has_database = |properties: &Properties| {
        properties.contains_key(URL) || properties.contains_key("database.hostname")
    };
    let is_interactive =
        args.database.is_none() && !has_database(&properties) && !has_database(&given);
    if is_interactive {
        let has_tables = args.tables.is_some() || given.contains_key(TABLES);
        ask_for_database(prompt, &mut properties, has_tables).await?;
        let tables = args
            .tables
            .as_ref()
            .or_else(|| given.get(TABLES))
            .or_else(|| properties.get(TABLES));
        let is_decided = args.replica_identity_full
            || args.outbox
            || given.contains_key(IDENTITY)
            || properties.contains_key(IDENTITY);
        if !is_decided && ask_for_old_rows(prompt, tables.map(String::as_str)).await? {
            properties.insert(IDENTITY.to_owned(), FULL_FOR_ALL.to_owned());
        }
    }
    let options = [
        (URL, args.database),
        (TABLES, args.tables),
        (OUTBOX, args.outbox.then(|| "true".to_owned())),
        (
            IDENTITY,
            args.replica_identity_full.then(|| FULL_FOR_ALL.to_owned()),
        ),
    ];
    for (key, value) in options {
        let Some(value) = value else { continue };
        if given.contains_key(key) {
            let message =
                format!("{key} is given by an option and by --config: leave one of them out");
            return Err(CommandError::usage(message));
        }
        properties.insert(key.to_owned(), value);
    }
    properties.extend(given);
    let properties = with_variables(properties, &|name| std::env::var(name).ok());
    // The same rules as in the cluster.
    let parsed = ConnectorSettings::parse(name.as_str(), &properties);
    let parsed = parsed.map_err(|error| CommandError::usage(error.to_string()))?;
    if is_interactive {
        // The user has not seen the URL.
        let database = &parsed.settings.database;
        let hosts = database.hosts.iter();
        let hosts: Vec<_> = hosts
            .map(|host| format!("{}, port {}", host.name, host.port))
            .collect();
        prompt.note(format_args!(
            "database {} at {}, as user {}",
            database.name,
            hosts.join(" or "),
            database.user
        ));
    }
    Ok(properties)
}

async fn ask_for_database(
    prompt: &mut Prompt<'_>,
    properties: &mut Properties,
    has_tables: bool,
) -> Result<(), CommandError> {
    let question =
        "Database, as in postgres://user:password@host:5432/name (not shown as you type)";
    let parse = |reply: &str| match reply {
        "" => Err("enter the URL of the database"),
        url => Ok(url.to_owned()),
    };
    let url = prompt
        .required_secret("--database <URL>", question, parse)
        .await?;
    properties.insert(URL.to_owned(), url);
    if has_tables {
        return Ok(());
    }
    let question = "Tables to capture, as in public.orders,public.items, or all";
    let parse = |reply: &str| Ok::<_, String>(reply.trim().to_owned());
    let tables = prompt.ask(question, Some("all"), parse).await?;
    if tables != "all" {
        properties.insert(TABLES.to_owned(), tables);
    }
    Ok(())
}

/// Shows what the connector would change in the database. `tables` is `None` for all tables.
async fn ask_for_old_rows(
    prompt: &mut Prompt<'_>,
    tables: Option<&str>,
) -> Result<bool, CommandError> {
    prompt.note("For the old row in `before`, the connector runs this, and the database then writes more log:");
    for table in tables.unwrap_or("<each table>").split(',') {
        prompt.note(format_args!(
            "  ALTER TABLE {} REPLICA IDENTITY FULL;",
            table.trim()
        ));
    }
    prompt.propose("Include the old row in events (y/n)").await
}

/// The name of the connector in a file, and its configuration.
fn read(file: &Source, text: &str) -> Result<(Option<WorkName>, ConnectorFile), CommandError> {
    let invalid = |reason: String| CommandError::file(format!("{file}: {reason}"));
    let read = ConnectorFile::parse(text.as_bytes()).map_err(|error| invalid(error.to_string()))?;
    let name = read.name.as_deref().map(WorkName::parse).transpose();
    Ok((name.map_err(|error| invalid(error.to_string()))?, read))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_the_file_and_the_cause() {
        for (text, cause) in [
            ("[]", "stdin: expected a JSON object"),
            (r#"{"name": "my shop"}"#, "stdin: "),
        ] {
            let error = read(&Source::Stdin, text).unwrap_err().to_string();
            assert!(error.starts_with(cause), "{error}");
        }
    }
}
