//! `schema`: create, update, check, list, import.

mod arguments;
mod render;

use std::path::Path;

use flotilla_client::{Admin, ApiError, ErrorCode, SchemaVersion, TopicName};
use flotilla_schema::Schema;

use crate::context::Context;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::prompt::Prompt;
use crate::source::Source;
use crate::{Exit, Output, registry_import, subjects};
use arguments::{GivenSchema, ListArgs};

pub(crate) use arguments::SchemaCommand;

const USAGE: &str = "flotilla schema create|update|check <TOPIC> --file <FILE> [OPTIONS]";
const HAS_ONE: &str = "the topic already has a schema: `schema update` adds a new version";
const HAS_NONE: &str = "`schema create TOPIC --file FILE` creates the first version";
const HAS_ANOTHER: &str = "another client has just added a version: see `schema list TOPIC`";

pub(crate) async fn run(
    command: SchemaCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context {
        global,
        input,
        output,
        user,
    } = context;
    let format = global.output;
    let prompt = Prompt::new(user.as_deref_mut(), output).with_usage(USAGE);
    match command {
        SchemaCommand::Create(given) => {
            let (topic, schema) = complete(given, prompt, input).await?;
            create(&topic, &schema, &global.admin().await?, format, output).await
        }
        SchemaCommand::Update(given) => {
            let (topic, schema) = complete(given, prompt, input).await?;
            update(&topic, &schema, &global.admin().await?, format, output).await
        }
        SchemaCommand::Check(given) => {
            let (topic, schema) = complete(given, prompt, input).await?;
            check(&topic, &schema, &global.admin().await?, format, output).await
        }
        SchemaCommand::Import(args) => registry_import::run(args, global, output).await,
        SchemaCommand::List(args) => list(args, &global.admin().await?, format, output).await,
    }
}

/// Prompts for missing arguments and reads the schema. An invalid schema is refused before connecting to the cluster.
async fn complete(
    given: GivenSchema,
    mut prompt: Prompt<'_>,
    input: &mut Box<dyn std::io::Read + Send>,
) -> Result<(TopicName, String), CommandError> {
    let topic = prompt.required(given.topic, "<TOPIC>", "Topic", TopicName::parse);
    let topic = topic.await?;
    let question = "File with the JSON Schema";
    let file = prompt.required(given.file, "--file <FILE>", question, existing_file);
    let file = file.await?;
    let text = crate::source::plain_json(&file.read(input).await?);
    let schema = Schema::parse(&text).map_err(|error| {
        let path = match &file {
            Source::File(path) => Some(path.as_path()),
            _ => None,
        };
        CommandError::file(match subjects::other_type(path, &text) {
            Some(other) => format!(
                "{file} is {other}, and a topic's own schema is a JSON Schema: run `flotilla subject register {topic}-value --file \
                 {file}`, and set value_validation on the topic"
            ),
            None => format!("{file}: {error}"),
        })
    })?;
    for warning in schema.warnings() {
        prompt.note(format_args!("warning: {file}: {warning}"));
    }
    Ok((topic, text))
}

fn existing_file(text: &str) -> Result<Source, String> {
    if Path::new(text).is_file() {
        Source::parse(text)
    } else {
        Err(format!("the file {text:?} does not exist"))
    }
}

async fn create(
    topic: &TopicName,
    schema: &str,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let operation = format!("create a schema of topic {topic}");
    let registered = admin.register_schema(topic, schema, Some(0)).await;
    let conflict = ErrorCode::VersionConflict;
    let registered = registered.map_err(CommandError::cluster_with_hint(
        operation, conflict, HAS_ONE,
    ))?;
    render::registered(topic, registered, format, output)?;
    Ok(Exit::Done)
}

async fn update(
    topic: &TopicName,
    schema: &str,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let operation = format!("update the schema of topic {topic}");
    let versions = admin
        .list_schemas(topic)
        .await
        .map_err(CommandError::cluster(operation.clone()))?;
    let Some(latest) = versions.last() else {
        let message = format!("topic {topic} has no schema");
        let error = ApiError::new(ErrorCode::UnknownSchema, message).into();
        let unknown = ErrorCode::UnknownSchema;
        return Err(CommandError::cluster_with_hint(
            operation, unknown, HAS_NONE,
        )(error));
    };
    let registered = admin.register_schema(topic, schema, Some(latest.version));
    let conflict = ErrorCode::VersionConflict;
    let failed = CommandError::cluster_with_hint(operation, conflict, HAS_ANOTHER);
    let registered = registered.await.map_err(failed)?;
    render::registered(topic, registered, format, output)?;
    Ok(Exit::Done)
}

async fn check(
    topic: &TopicName,
    schema: &str,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let checked = admin.check_schema(topic, schema).await;
    let operation = format!("use this schema for topic {topic}");
    let checked = checked.map_err(CommandError::cluster(operation))?;
    render::checked(topic, checked, format, output)?;
    Ok(Exit::Done)
}

async fn list(
    args: ListArgs,
    admin: &Admin,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let topic = args.topic;
    let operation = format!("list the schemas of topic {topic}");
    let versions = admin
        .list_schemas(&topic)
        .await
        .map_err(CommandError::cluster(operation.clone()))?;
    let Some(number) = args.version else {
        render::versions(&topic, &versions, format, output)?;
        return Ok(Exit::Done);
    };
    let version = find(&topic, &versions, number).map_err(CommandError::cluster(operation))?;
    render::schema(&topic, version, format, output)?;
    Ok(Exit::Done)
}

fn find<'a>(
    topic: &TopicName,
    versions: &'a [SchemaVersion],
    number: u32,
) -> Result<&'a SchemaVersion, flotilla_client::ClientError> {
    let version = versions.iter().find(|version| version.version == number);
    version.ok_or_else(|| {
        let message = format!("the schema of topic {topic} has no version {number}");
        ApiError::new(ErrorCode::UnknownSchema, message).into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::Captured;
    use crate::prompt::Scripted;

    fn missing() -> GivenSchema {
        GivenSchema {
            topic: None,
            file: None,
        }
    }

    #[tokio::test]
    async fn topic_and_file_are_asked_for() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "{\"type\": \"object\"}").unwrap();
        let path = file.path().display().to_string();
        let (mut output, captured) = Captured::new();
        let mut user = Scripted::new(["a/b", "orders", "/no/such/file", &path]);
        let prompt = Prompt::new(Some(&mut user), &mut output);
        let completed = complete(missing(), prompt, &mut (Box::new(std::io::empty()) as _)).await;
        let (topic, schema) = completed.unwrap();
        assert_eq!(
            (topic.as_str(), schema.as_str()),
            ("orders", "{\"type\": \"object\"}")
        );
        let notes = captured.notes();
        assert!(
            notes.contains("a topic name must not contain '/'"),
            "{notes}"
        );
        assert!(notes.contains("does not exist"), "{notes}");
    }

    #[tokio::test]
    async fn without_a_user_the_missing_argument_is_named() {
        let (mut output, _) = Captured::new();
        let prompt = Prompt::new(None, &mut output);
        let completed = complete(missing(), prompt, &mut (Box::new(std::io::empty()) as _)).await;
        let error = completed.unwrap_err();
        assert_eq!(error.exit(), Exit::Usage);
        assert!(error.message().contains("<TOPIC>"), "{error}");
    }

    #[tokio::test]
    async fn unknown_keyword_causes_only_a_warning() {
        let (mut output, captured) = Captured::new();
        let prompt = Prompt::new(None, &mut output);
        let given = GivenSchema {
            topic: Some(TopicName::parse("orders").unwrap()),
            file: Some(Source::Stdin),
        };
        let input = r#"{"type": "object", "requierd": ["id"]}"#.as_bytes();
        let completed = complete(given, prompt, &mut (Box::new(input) as _)).await;
        assert!(completed.is_ok());
        assert_eq!(
            captured.notes(),
            "warning: stdin: /requierd: \"requierd\" is not a keyword and has no effect: did you mean \
             \"required\"?\n"
        );
    }

    #[tokio::test]
    async fn invalid_schema_is_refused_with_file_name() {
        let (mut output, _) = Captured::new();
        let prompt = Prompt::new(None, &mut output);
        let given = GivenSchema {
            topic: Some(TopicName::parse("orders").unwrap()),
            file: Some(Source::Stdin),
        };
        let input = "{\"$ref\": \"other\"}".as_bytes();
        let completed = complete(given, prompt, &mut (Box::new(input) as _)).await;
        let error = completed.unwrap_err();
        assert_eq!(error.exit(), Exit::Usage);
        assert!(error.message().starts_with("stdin: "), "{error}");
    }
}
