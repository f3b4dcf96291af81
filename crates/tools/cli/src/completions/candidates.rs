//! The values that an argument can have: names in the cluster, keys of settings, and contexts.

use std::any::TypeId;
use std::env;
use std::ffi::OsStr;
use std::time::Duration;

use clap::{Arg, Args, Command, FromArgMatches, ValueHint};
use clap_complete::{ArgValueCompleter, CompletionCandidate};
use flotilla_client::internal::subjects::{self, SubjectName};
use flotilla_client::{Client, ClientError, GroupId, SubscriptionSettings, TopicName, WorkName};
use flotilla_config::topic_spelling::own_keys;

use super::bash::joined;
use crate::GlobalOptions;
use crate::contexts::{self, Contexts};
use crate::notation::expand_home;
use crate::source::Source;

/// The shell does not respond meanwhile.
const CLUSTER_TIMEOUT: Duration = Duration::from_secs(2);

/// What a command is about.
#[derive(Clone, Copy)]
pub(super) enum Subject {
    Topic,
    Subscription,
    Connector,
    Context,
}

#[derive(Clone, Copy)]
enum Candidates {
    Names(Names),
    Contexts,
    /// The keys of settings, with this text after each.
    TopicKeys(&'static str),
    SubscriptionKeys(&'static str),
}

#[derive(Clone, Copy)]
enum Names {
    Topics,
    Groups,
    Subscriptions,
    Connectors,
    Subjects,
}

/// Arguments are recognised by their types, so a new command needs nothing here.
pub(super) fn with_completers(command: Command, above: Option<Subject>) -> Command {
    let subject = match command.get_name() {
        "topic" => Some(Subject::Topic),
        "subscription" => Some(Subject::Subscription),
        "connector" => Some(Subject::Connector),
        "context" => Some(Subject::Context),
        _ => above,
    };
    let creates = command.get_name() == "create";
    let command = command.mut_args(|arg| {
        let is_new_name = creates && arg.get_id() == "name";
        match Candidates::of(&arg, subject) {
            Some(candidates) if !is_new_name => {
                arg.add(ArgValueCompleter::new(move |typed: &OsStr| {
                    candidates.starting_with(typed)
                }))
            }
            _ if has_type::<Source>(&arg) => arg.value_hint(ValueHint::FilePath),
            _ => arg,
        }
    });
    command.mut_subcommands(|subcommand| with_completers(subcommand, subject))
}

impl Candidates {
    fn of(arg: &Arg, subject: Option<Subject>) -> Option<Self> {
        Some(match (arg.get_id().as_str(), subject) {
            ("context", _) | ("name", Some(Subject::Context)) => Self::Contexts,
            ("config", Some(Subject::Topic)) => Self::TopicKeys("="),
            ("reset", Some(Subject::Topic)) => Self::TopicKeys(""),
            ("config", Some(Subject::Subscription)) => Self::SubscriptionKeys("="),
            ("reset", Some(Subject::Subscription)) => Self::SubscriptionKeys(""),
            _ if has_type::<TopicName>(arg) => Self::Names(Names::Topics),
            _ if has_type::<SubjectName>(arg) => Self::Names(Names::Subjects),
            _ if has_type::<GroupId>(arg) => Self::Names(Names::Groups),
            (_, Some(Subject::Subscription)) if has_type::<WorkName>(arg) => {
                Self::Names(Names::Subscriptions)
            }
            (_, Some(Subject::Connector)) if has_type::<WorkName>(arg) => {
                Self::Names(Names::Connectors)
            }
            _ => return None,
        })
    }

    /// A shell has no place for errors, so there are no candidates after one.
    fn starting_with(self, typed: &OsStr) -> Vec<CompletionCandidate> {
        let all = match self {
            Self::Names(names) => names.fetch().unwrap_or_default(),
            Self::Contexts => Contexts::load()
                .unwrap_or_default()
                .contexts
                .into_keys()
                .collect(),
            Self::TopicKeys(end) => own_keys().map(|key| format!("{key}{end}")).collect(),
            Self::SubscriptionKeys(end) => SubscriptionSettings::keys()
                .iter()
                .map(|key| format!("{key}{end}"))
                .collect(),
        };
        let typed = typed.to_string_lossy();
        let matching = all.into_iter().filter(|one| one.starts_with(&*typed));
        matching.map(CompletionCandidate::new).collect()
    }
}

impl Names {
    fn fetch(self) -> Option<Vec<String>> {
        let global = options_being_typed()?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .ok()?;
        let listing = Box::pin(async { self.list(&global.connect().await.ok()?).await.ok() });
        let names =
            runtime.block_on(async { tokio::time::timeout(CLUSTER_TIMEOUT, listing).await });
        // A lookup of a host name may still block a thread.
        runtime.shutdown_background();
        names.ok()?
    }

    async fn list(self, client: &Client) -> Result<Vec<String>, ClientError> {
        let admin = client.admin();
        Ok(match self {
            Self::Subjects => {
                let listed = subjects::list(client, "").await?.subjects;
                listed.into_iter().map(|subject| subject.name).collect()
            }
            Self::Topics => admin
                .list_topics()
                .await?
                .iter()
                .map(|one| one.name.to_string())
                .collect(),
            Self::Groups => admin
                .list_groups()
                .await?
                .iter()
                .map(|one| one.group.to_string())
                .collect(),
            Self::Subscriptions => admin
                .list_subscriptions()
                .await?
                .iter()
                .map(|one| one.name.to_string())
                .collect(),
            Self::Connectors => admin
                .list_connectors()
                .await?
                .iter()
                .map(|one| one.name.to_string())
                .collect(),
        })
    }
}

fn has_type<T: 'static>(arg: &Arg) -> bool {
    arg.get_value_parser().type_id() == TypeId::of::<T>()
}

/// The global options in the unfinished command line, which is in the arguments of this process.
fn options_being_typed() -> Option<GlobalOptions> {
    let command = GlobalOptions::augment_args(Command::new("flotilla")).no_binary_name(true);
    let mut words = joined(env::args_os()).into_iter();
    let mut options = Vec::new();
    while let Some(word) = words.next() {
        let (flag, value) = word.split_once('=').unwrap_or((&word, ""));
        let mut known = command.get_arguments();
        let Some(arg) = known.find(|arg| arg.get_long() == flag.strip_prefix("--")) else {
            continue;
        };
        options.push(flag.to_owned());
        if arg.get_action().takes_values() {
            let value = if value.is_empty() {
                words.next()?
            } else {
                value.to_owned()
            };
            options.push(expanded(&value)?);
        }
    }
    let matches = GlobalOptions::ignore_empty_variables(command)
        .try_get_matches_from(options)
        .ok()?;
    let mut global = GlobalOptions::from_arg_matches(&matches).ok()?;
    global.note_sources(&matches);
    contexts::apply(&mut global).ok()?;
    Some(global)
}

/// The shell has not expanded anything yet. `None` if the value is a variable that is not exported.
fn expanded(value: &str) -> Option<String> {
    let value = value.trim_matches(['"', '\'']);
    let variable = |name: &str| env::var(name).ok();
    match value.strip_prefix('$') {
        Some(name) => variable(name.trim_matches(['{', '}'])),
        None => expand_home(value, &variable).ok(),
    }
}
