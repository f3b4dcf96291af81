//! The arguments of `acl`, `auth` and `key`.

use std::time::Duration;

use clap::{Args, Subcommand};

use crate::prompt::Confirmation;
use crate::values::parse_duration;

#[derive(Clone, Debug, Subcommand)]
pub enum AclCommand {
    /// List the access rules
    List,
    /// Add access rules
    ///
    /// Without a matching rule, a request is refused. A principal is `*` (all authenticated callers),
    /// `anonymous`, `token:NAME`, `token:*`, the same with `key` and `certificate`, or `scope:SCOPE`.
    /// Actions on `topic:NAME` are publish, consume, describe, create, alter and delete; on `group:NAME`
    /// consume, describe, alter and delete; on `job:NAME` own and describe; on `service:TYPE`
    /// own, describe and delete; on `connector:NAME` create, describe, alter and delete; on `secret:NAME`
    /// use; on `transaction:ID` publish and describe; on `subject:NAME` publish, describe and alter; on `cluster` and `access`
    /// describe and alter. `all` stands for all actions of a resource. In a name, `*` matches any
    /// characters, `{claim:NAME}` is a claim of the caller's token, and `{name}` is the caller's name.
    Grant(RuleArgs),
    /// Add access rules that deny, whatever other rules allow
    ///
    /// They are listed and revoked with actions such as `deny-publish`. They do not apply to administrators. The command
    /// first names the subscriptions and connectors that will stop. If there are any, it asks for confirmation on a terminal.
    Deny {
        #[command(flatten)]
        rule: RuleArgs,
        /// Only show which subscriptions and connectors would stop
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Remove access rules
    ///
    /// The command first names the subscriptions and connectors that will stop. If there are any, it asks for confirmation
    /// on a terminal.
    Revoke {
        #[command(flatten)]
        rule: RuleArgs,
        /// Only show which subscriptions and connectors would stop
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Show whether a request would be allowed, and why
    ///
    /// The exit code is 0 if it is allowed and 7 if it is not.
    Test(TestArgs),
}

#[derive(Args, Clone, Debug)]
pub struct RuleArgs {
    /// Principal, for example token:weather
    pub principal: String,
    /// Actions, separated by commas, for example publish,consume
    #[arg(value_delimiter = ',', required = true)]
    pub actions: Vec<String>,
    /// Resource, for example topic:orders
    pub resource: String,
}

#[derive(Args, Clone, Debug)]
pub struct TestArgs {
    /// Principal to test, for example token:weather [default: the caller]
    #[arg(long = "as", value_name = "PRINCIPAL")]
    pub principal: Option<String>,
    /// Scope of the principal's token; can be repeated
    #[arg(long = "scope", value_name = "SCOPE", requires = "principal")]
    pub scopes: Vec<String>,
    /// Claim of the principal's token; can be repeated
    #[arg(long = "claim", value_name = "NAME=VALUE", requires = "principal",
          value_parser = parse_claim)]
    pub claims: Vec<(String, String)>,
    #[command(flatten)]
    pub what: WhatArgs,
}

#[derive(Args, Clone, Debug)]
#[group(required = true, multiple = false)]
pub struct WhatArgs {
    /// Test publishing to this topic
    #[arg(long, value_name = "TOPIC")]
    pub publish: Option<String>,
    /// Test consuming from this topic
    #[arg(long, value_name = "TOPIC")]
    pub consume: Option<String>,
    /// Test any other action, for example `alter topic:orders`
    #[arg(long = "do", value_name = "ACTION RESOURCE", num_args = 2)]
    pub anything: Option<Vec<String>>,
}

#[derive(Clone, Debug, Subcommand)]
pub enum AuthCommand {
    /// Show the result of each check of a token, and its principal
    ///
    /// The token is read from --token-file, FLOTILLA_TOKEN or else stdin. It is sent to a node, which
    /// checks it like the token of a request. It is never printed.
    Explain,
}

#[derive(Clone, Debug, Subcommand)]
pub enum KeyCommand {
    /// Create an API key with the principal key:NAME, and print it. It cannot be shown again
    Create { name: String },
    /// List the API keys, without their secrets
    List,
    /// Give an API key a new secret, and print it. The old one works until the overlap ends
    ///
    /// The key keeps its rules, quotas, subscriptions and connectors.
    Rotate(RotateArgs),
    /// Delete an API key, which is no longer accepted; this cannot be undone
    ///
    /// The command first names the subscriptions and connectors that will stop. On a terminal, it asks for confirmation.
    Delete {
        name: String,
        /// Only show which subscriptions and connectors would stop
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        confirmation: Confirmation,
    },
    /// Generate a key for the setting auth.bootstrap_key_file, without connecting to a cluster
    Generate,
}

#[derive(Args, Clone, Debug)]
pub struct RotateArgs {
    /// Name of the key
    pub(super) name: String,
    /// How long the old secret works; 0s stops all earlier secrets at once
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = parse_duration)]
    pub(super) overlap: Duration,
    /// End the overlap now, and keep only the new secret
    #[arg(long, conflicts_with_all = ["overlap", "cancel"])]
    pub(super) finish: bool,
    /// End the overlap now, and keep only the old secret
    #[arg(long, conflicts_with = "overlap")]
    pub(super) cancel: bool,
}

pub(super) fn parse_claim(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected NAME=VALUE".to_owned()),
    }
}
