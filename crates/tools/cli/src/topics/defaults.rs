//! `topic defaults`.

use std::collections::BTreeMap;

use clap::Args;
use flotilla_client::TopicName;
use flotilla_client::admin::ChangedTopicDefaults;
use flotilla_config::topic_spelling::exact_key;
use flotilla_config::{TopicConfig, TopicDefaults};

use super::settings;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table};
use crate::prompt::{Ask, Confirmation, Prompt};
use crate::values::{KeyValue, parse_key_value};
use crate::{Exit, GlobalOptions, Output};

#[derive(Args, Clone, Debug)]
pub struct DefaultsArgs {
    /// New default for retention_ms, retention_bytes or max_record_bytes; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value)]
    config: Vec<KeyValue>,
    /// Key whose built-in default applies again; can be repeated
    #[arg(long, value_name = "KEY")]
    reset: Vec<String>,
    /// Only show which topics would change
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(super) async fn run(
    args: DefaultsArgs,
    global: &GlobalOptions,
    output: &mut Output,
    user: &mut Option<Box<dyn Ask>>,
) -> Result<Exit, CommandError> {
    const CHANGE: &str = "change the defaults of topics";
    let set = settings(args.config)?;
    let reset: Vec<_> = args.reset.iter().map(|key| exact_key(key)).collect();
    let admin = global.admin().await?;
    if set.is_empty() && reset.is_empty() {
        let defaults = admin.topic_defaults().await;
        let defaults = defaults.map_err(CommandError::cluster("read the defaults of topics"))?;
        match global.output {
            OutputFormat::Json => output.json(&serde_json::json!({ "defaults": defaults }))?,
            OutputFormat::Table => output.line(table(&defaults))?,
        }
        return Ok(Exit::Done);
    }
    let previewed = admin
        .preview_topic_defaults(set.clone(), reset.clone())
        .await;
    let mut changed = previewed.map_err(CommandError::cluster(CHANGE))?;
    output.note(effect(&changed));
    if args.dry_run {
        output.note("nothing was changed");
    } else {
        let question = "Change these topics, whose retention may then delete records (y/n)";
        let prompt = Prompt::new(user.as_deref_mut(), output);
        if changed.topic_count > 0 && !args.confirmation.is_given(question, prompt).await? {
            return Ok(Exit::Failed);
        }
        let altered = admin.alter_topic_defaults(set, reset).await;
        changed = altered.map_err(CommandError::cluster(CHANGE))?;
    }
    match global.output {
        OutputFormat::Json => output.json(&serde_json::json!({
            "defaults": changed.defaults,
            "changed_topic_count": changed.topic_count,
            "changed_topics": names(&changed),
            "applied": !args.dry_run,
        }))?,
        OutputFormat::Table => output.line(table(&changed.defaults))?,
    }
    Ok(Exit::Done)
}

fn table(defaults: &BTreeMap<String, String>) -> Table<3> {
    let mut table = Table::new(["KEY", "VALUE", "SOURCE"]);
    let entries = TopicConfig::default().entries().into_iter();
    for (key, built_in) in entries.filter(|(key, _)| TopicDefaults::KEYS.contains(key)) {
        let (value, source) = match defaults.get(key) {
            Some(value) => (value.clone(), "cluster"),
            None => (built_in, "built in"),
        };
        table.row([key.to_owned(), value, source.to_owned()]);
    }
    table
}

fn effect(changed: &ChangedTopicDefaults) -> String {
    let names = names(changed).join(", ");
    match (changed.topic_count as usize).saturating_sub(changed.topics.len()) {
        _ if changed.topics.is_empty() => "this changes no existing topic".to_owned(),
        0 => format!("this changes the topics {names}"),
        more => format!("this changes the topics {names} and {more} more"),
    }
}

fn names(changed: &ChangedTopicDefaults) -> Vec<&str> {
    changed.topics.iter().map(TopicName::as_str).collect()
}
