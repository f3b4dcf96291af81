//! The new connector of `connector create`, from a file, from options or from replies at the terminal.

use std::io::Read;

use flotilla_cdc_config::{ConnectorFile, ConnectorSettings, Properties};
use flotilla_client::WorkName;

use super::arguments::CreateArgs;
use super::variables::with_variables;
use crate::error::CommandError;
use crate::prompt::Prompt;
use crate::source::Source;
use crate::topics::pairs;

const URL: &str = "database.url";
const TABLES: &str = "table.include.list";
const OUTBOX: &str = "outbox";

/// The connector to create.
pub(super) struct NewConnector {
    pub(super) name: WorkName,
    pub(super) properties: Properties,
    pub(super) is_paused: bool,
}

pub(super) async fn complete(
    args: CreateArgs,
    input: &mut Box<dyn Read + Send>,
    mut prompt: Prompt<'_>,
) -> Result<NewConnector, CommandError> {
    let (name_in_file, is_paused, mut properties) = match &args.file {
        Some(file) => {
            let (name, read) = read(file, &file.read(input).await?)?;
            (name, read.is_paused, read.properties.set)
        }
        None => (None, false, Properties::new()),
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
            args.name.or(name_in_file),
            "<NAME>",
            question,
            WorkName::parse,
        )
        .await?;
    let given = pairs(args.config)?;
    let has_database = |properties: &Properties| {
        properties.contains_key(URL) || properties.contains_key("database.hostname")
    };
    let is_interactive =
        args.database.is_none() && !has_database(&properties) && !has_database(&given);
    if is_interactive {
        let has_tables = args.tables.is_some() || given.contains_key(TABLES);
        ask_for_database(&mut prompt, &mut properties, has_tables).await?;
    }
    let options = [
        (URL, args.database),
        (TABLES, args.tables),
        (OUTBOX, args.outbox.then(|| "true".to_owned())),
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
    parsed.map_err(|error| CommandError::usage(error.to_string()))?;
    Ok(NewConnector {
        name,
        properties,
        is_paused,
    })
}

async fn ask_for_database(
    prompt: &mut Prompt<'_>,
    properties: &mut Properties,
    has_tables: bool,
) -> Result<(), CommandError> {
    let question = "Database, as in postgres://user:password@host:5432/name";
    let parse = |reply: &str| match reply {
        "" => Err("enter the URL of the database"),
        url => Ok(url.to_owned()),
    };
    let url = prompt
        .required(None, "--database <URL>", question, parse)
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
