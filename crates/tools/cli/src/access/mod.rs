//! `acl`: list, grant, deny, revoke, test. `auth`: explain. `key`: create, list, rotate, delete, generate.

mod arguments;
mod owners;
mod render;
mod rotation;

use std::io::Read;

use flotilla_client::admin::{AccessChange, AccessPreview};
use flotilla_client::{AccessQuestion, Admin};
use flotilla_encoding::read_text;
use flotilla_identity::ApiKey;

use self::arguments::{RuleArgs, TestArgs};
use crate::context::Context;
use crate::error::CommandError;
use crate::output::OutputFormat;
use crate::prompt::Prompt;
use crate::{Exit, Output};

pub(crate) use arguments::{AclCommand, AuthCommand, KeyCommand};
pub(crate) use owners::{OwnerArgs, warn};

/// Upper limit of the input. A token is much smaller.
const TOKEN_BYTES_MAX: u64 = 64 << 10;

pub(crate) async fn run_acl(
    command: AclCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context {
        global,
        output,
        user,
        ..
    } = context;
    let admin = global.admin().await?;
    let mut wanted = AccessChange::default();
    let (dry_run, confirmation, question) = match command {
        AclCommand::List => {
            let rules = admin.list_access_rules().await;
            let rules = rules.map_err(CommandError::cluster("list the access rules"))?;
            render::rules(&rules, global.output, output)?;
            return Ok(Exit::Done);
        }
        AclCommand::Test(args) => return test(&admin, args, global.output, output).await,
        AclCommand::Grant(rule) => {
            wanted.grant = texts(&rule, "");
            let preview = owners::warn(&admin, wanted.clone(), output).await;
            return change(&admin, wanted, preview, global.output, output).await;
        }
        AclCommand::Deny {
            rule,
            dry_run,
            confirmation,
        } => {
            wanted.grant = texts(&rule, "deny-");
            (dry_run, confirmation, "Deny anyway? (y/n)")
        }
        AclCommand::Revoke {
            rule,
            dry_run,
            confirmation,
        } => {
            wanted.revoke = texts(&rule, "");
            (dry_run, confirmation, "Revoke anyway? (y/n)")
        }
    };
    if dry_run {
        return owners::dry_run(&admin, wanted, global.output, output).await;
    }
    let preview = owners::warn(&admin, wanted.clone(), output).await;
    let prompt = Prompt::new(user.as_deref_mut(), output);
    if !preview.stops.is_empty() && !confirmation.is_given(question, prompt).await? {
        return Ok(Exit::Failed);
    }
    change(&admin, wanted, preview, global.output, output).await
}

pub(crate) async fn run_auth(
    command: AuthCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context { global, output, .. } = context;
    let AuthCommand::Explain = command;
    let token = match global.token()? {
        Some(token) => token,
        None => read_token()?,
    };
    let admin = global.anonymous_admin()?;
    let explained = admin
        .explain_token(token.trim())
        .await
        .map_err(CommandError::cluster("explain the token"))?;
    render::explanation(&explained, global.output, output)?;
    Ok(match explained.principal {
        Some(_) => Exit::Done,
        None => Exit::Denied,
    })
}

pub(crate) async fn run_keys(
    command: KeyCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context {
        global,
        output,
        user,
        ..
    } = context;
    if matches!(command, KeyCommand::Generate) {
        let (key, _) = ApiKey::generate();
        output.line(key.reveal())?;
        return Ok(Exit::Done);
    }
    let admin = global.admin().await?;
    match command {
        KeyCommand::Create { name } => {
            let mut wanted = AccessChange::default();
            wanted.create_key = Some(name.clone());
            owners::warn(&admin, wanted, output).await;
            let key = admin.create_key(&name).await;
            let key = key.map_err(CommandError::cluster(format!("create key {name}")))?;
            render::key(&name, &key, global.output, output)?;
        }
        KeyCommand::List => {
            let keys = admin.list_keys_with_overlaps().await;
            let keys = keys.map_err(CommandError::cluster("list the keys"))?;
            render::keys(&keys, global.output, output)?;
        }
        KeyCommand::Rotate(args) => rotation::run(&admin, args, global.output, output).await?,
        KeyCommand::Delete {
            name,
            dry_run,
            confirmation,
        } => {
            let mut wanted = AccessChange::default();
            wanted.delete_key = Some(name.clone());
            if dry_run {
                return owners::dry_run(&admin, wanted, global.output, output).await;
            }
            owners::warn(&admin, wanted, output).await;
            let question = format!("Delete key {name}? Programs that use it lose access (y/n)");
            let prompt = Prompt::new(user.as_deref_mut(), output);
            if !confirmation.is_given(&question, prompt).await? {
                return Ok(Exit::Failed);
            }
            let deleted = admin.delete_key(&name).await;
            deleted.map_err(CommandError::cluster(format!("delete key {name}")))?;
        }
        KeyCommand::Generate => {}
    }
    Ok(Exit::Done)
}

/// One rule for each action, which gets this prefix.
fn texts(rule: &RuleArgs, prefix: &str) -> Vec<String> {
    let RuleArgs {
        principal,
        actions,
        resource,
    } = rule;
    let actions = actions.iter();
    actions
        .map(|action| format!("{principal} {prefix}{action} {resource}"))
        .collect()
}

async fn change(
    admin: &Admin,
    wanted: AccessChange,
    preview: AccessPreview,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let changed = admin
        .change_access_rules(wanted.grant, wanted.revoke)
        .await
        .map_err(CommandError::cluster("change the access rules"))?;
    render::changed(changed, preview, format, output)?;
    Ok(Exit::Done)
}

async fn test(
    admin: &Admin,
    args: TestArgs,
    format: OutputFormat,
    output: &mut Output,
) -> Result<Exit, CommandError> {
    let (action, resource) = match (args.what.publish, args.what.consume, args.what.anything) {
        (Some(topic), _, _) => ("publish".to_owned(), format!("topic:{topic}")),
        (_, Some(topic), _) => ("consume".to_owned(), format!("topic:{topic}")),
        (_, _, Some(words)) => {
            let words: Result<[String; 2], _> = words.try_into();
            let [action, resource] = words.expect("invariant: the option takes two words");
            (action, resource)
        }
        (None, None, None) => unreachable!("invariant: one of the options is needed"),
    };
    let question = AccessQuestion {
        principal: args.principal,
        scopes: args.scopes,
        claims: args.claims.into_iter().collect(),
        action,
        resource,
    };
    let result = admin
        .test_access(question.clone())
        .await
        .map_err(CommandError::cluster("test access"))?;
    render::access(&question, &result, format, output)?;
    Ok(if result.allowed {
        Exit::Done
    } else {
        Exit::Denied
    })
}

fn read_token() -> Result<String, CommandError> {
    let mut bytes = Vec::new();
    let read = std::io::stdin()
        .take(TOKEN_BYTES_MAX)
        .read_to_end(&mut bytes);
    read.map_err(|error| CommandError::usage(format!("cannot read a token from stdin: {error}")))?;
    let token = read_text(&bytes)
        .map_err(|error| CommandError::usage(format!("stdin does not contain text: {error}")))?;
    Ok(token.into_owned())
}
