//! Combines a context with the options and variables of a command.
//!
//! A flag overrides a variable, and a variable the current context. A context ranks like the way in which it was chosen. It is
//! not used at all if `bootstrap` ranks higher, so that its credentials are never sent to another cluster by accident.

use super::file::Contexts;
use crate::error::CommandError;
use crate::global::Source;
use crate::{GlobalOptions, Output};

/// Fills in the options from the context that applies, if there is one.
pub(crate) fn apply(global: &mut GlobalOptions) -> Result<(), CommandError> {
    apply_from(global, Contexts::load)
}

/// Says which cluster a command uses, if the user has not named it and may expect another one.
pub(crate) fn note_choice(global: &GlobalOptions, output: &mut Output) {
    let cluster = global.cluster_name();
    if let Some(variable) = global.sources.empty_variable {
        output.note(format_args!(
            "warning: {variable} is empty, so the cluster is {cluster}"
        ));
    }
    output.name_cluster(cluster);
    let is_current = global.context.is_some() && global.sources.of("context") == Source::Default;
    if is_current && output.can_show_progress(false) {
        output.note_cluster();
    }
}

fn apply_from(
    global: &mut GlobalOptions,
    load: impl FnOnce() -> Result<Contexts, CommandError>,
) -> Result<(), CommandError> {
    let sources = global.sources.clone();
    let rank = sources.of("context");
    if sources.of("bootstrap") > rank {
        global.context = None;
        return Ok(());
    }
    if rank == Source::Variable && sources.of("bootstrap") == rank {
        return Err(CommandError::usage(
            "FLOTILLA_CONTEXT and FLOTILLA_BOOTSTRAP are both set: unset one of them",
        ));
    }
    let contexts = load()?;
    let Some(name) = global.context.clone().or_else(|| contexts.current.clone()) else {
        return Ok(());
    };
    if let Some(variable) = sources.empty_variable {
        return Err(CommandError::usage(format!(
            "{variable} is empty: give it a value, or unset it to use the current context {name}"
        )));
    }
    let saved = contexts.get(&name)?.clone();
    let yields = |option| sources.of(option) < rank.max(Source::Variable);
    if yields("bootstrap") {
        global.bootstrap = saved.bootstrap;
    }
    if yields("token") && yields("token_file") {
        global.token = None;
        global.token_file = saved.token_file;
    }
    if yields("tls") {
        global.tls = saved.tls;
    }
    for (option, given, saved) in [
        ("ca_file", &mut global.ca_file, saved.ca_file),
        (
            "certificate_file",
            &mut global.certificate_file,
            saved.certificate_file,
        ),
        ("key_file", &mut global.key_file, saved.key_file),
    ] {
        if yields(option) {
            *given = saved;
        }
    }
    global.context = Some(name);
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::{Args, FromArgMatches};

    use super::*;

    /// The bootstrap nodes and the token file of a command. Options that begin with `$` are variables.
    fn chosen(options: &str) -> Result<String, String> {
        let words = options
            .split_whitespace()
            .map(|option| format!("--{}", option.trim_start_matches('$')));
        let command =
            GlobalOptions::augment_args(clap::Command::new("flotilla")).no_binary_name(true);
        let matches = command
            .mut_args(|arg| arg.env(None::<&str>))
            .get_matches_from(words);
        let mut global = GlobalOptions::from_arg_matches(&matches).unwrap();
        global.note_sources(&matches);
        for variable in options
            .split_whitespace()
            .filter_map(|option| option.strip_prefix('$'))
        {
            let id = variable.split('=').next().unwrap().replace('-', "_");
            global.sources.by_option.insert(id, Source::Variable);
        }
        let file = r#"{"current": "test", "contexts": {
            "test": {"bootstrap": ["t"], "token_file": "t.key"},
            "live": {"bootstrap": ["l"], "token_file": "l.key"},
            "open": {"bootstrap": ["o"]}}}"#;
        apply_from(&mut global, || Ok(serde_json::from_str(file).unwrap()))
            .map_err(|error| error.message())?;
        let token_file = global.token_file.unwrap_or_else(|| "-".into());
        Ok(format!(
            "{} {}",
            global.bootstrap.join(","),
            token_file.display()
        ))
    }

    #[test]
    fn the_most_direct_choice_wins() {
        for (options, expected) in [
            ("", "t t.key"),
            ("context=live", "l l.key"),
            ("$context=live", "l l.key"),
            ("$token-file=x", "t x"),
            ("$token=x", "t -"),
            ("context=live $token-file=x", "l l.key"),
            ("context=live token-file=x", "l x"),
            ("context=live bootstrap=b", "b l.key"),
            ("context=live $bootstrap=b", "l l.key"),
        ] {
            assert_eq!(chosen(options).as_deref(), Ok(expected), "{options}");
        }
    }

    #[test]
    fn credentials_do_not_reach_another_cluster() {
        for (options, expected) in [
            ("bootstrap=b", "b -"),
            ("$bootstrap=b", "b -"),
            ("$context=live bootstrap=b", "b -"),
            ("context=open $token-file=b.key", "o -"),
        ] {
            assert_eq!(chosen(options).as_deref(), Ok(expected), "{options}");
        }
    }

    #[test]
    fn doubtful_choices_are_refused() {
        assert!(
            chosen("context=lve")
                .unwrap_err()
                .contains("no context lve")
        );
        assert!(
            chosen("$context=live $bootstrap=b")
                .unwrap_err()
                .contains("both set")
        );
    }
}
