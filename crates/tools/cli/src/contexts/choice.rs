//! Combines a context with the options and variables of a command.
//!
//! A flag overrides a variable, and a variable the current context. A context ranks like the way in which it was chosen. It is
//! not used at all if `bootstrap` ranks higher, so that its credentials are never sent to another cluster by accident.

use super::file::Contexts;
use crate::GlobalOptions;
use crate::error::CommandError;
use crate::global::Source;

/// Fills in the options from the context that applies, if there is one.
pub(crate) fn apply(global: &mut GlobalOptions) -> Result<(), CommandError> {
    apply_from(global, Contexts::load)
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
    let saved = contexts.get(&name)?.clone();
    let yields = |option| sources.of(option) < rank.max(Source::Variable);
    if yields("bootstrap") {
        global.bootstrap = saved.bootstrap;
    }
    // The variables of a shell usually belong to the cluster in its FLOTILLA_BOOTSTRAP.
    let is_for_other_cluster = sources.of("bootstrap") == Source::Variable;
    if yields("token")
        && yields("token_file")
        && (saved.token_file.is_some() || is_for_other_cluster)
    {
        global.token = None;
        global.token_file = saved.token_file;
    }
    global.tls = saved.tls || (global.tls && !(yields("tls") && is_for_other_cluster));
    for (option, given, saved) in [
        ("ca_file", &mut global.ca_file, saved.ca_file),
        (
            "certificate_file",
            &mut global.certificate_file,
            saved.certificate_file,
        ),
        ("key_file", &mut global.key_file, saved.key_file),
    ] {
        if yields(option) && (saved.is_some() || is_for_other_cluster) {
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
            ("context=open $token-file=x", "o x"),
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
            ("context=open $bootstrap=b $token-file=b.key", "o -"),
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
