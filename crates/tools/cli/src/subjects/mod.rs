//! `subject`: the subjects of the schema registry. The JSON Schemas of topics are in `schemas`.

mod arguments;
mod changes;
mod difference;
mod file;
mod reading;
mod render;

use crate::Exit;
use crate::context::Context;
use crate::error::CommandError;
use crate::prompt::Prompt;

pub(crate) use arguments::{SubjectCommand, parse_reference};
pub(crate) use file::{other_type, source_of, type_of};

pub(crate) async fn run(
    command: SubjectCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let Context {
        global,
        input,
        output,
        user,
    } = context;
    let format = global.output;
    match command {
        SubjectCommand::List(args) => {
            reading::list(args, &global.connect().await?, format, output).await?
        }
        SubjectCommand::Show(args) => {
            reading::show(args, &global.connect().await?, format, output).await?
        }
        SubjectCommand::Diff(args) => {
            reading::diff(args, &global.connect().await?, format, output).await?
        }
        SubjectCommand::Register(given) => {
            let source = file::read(&given, input).await?;
            changes::register(given, source, &global.connect().await?, format, output).await?;
        }
        SubjectCommand::Check(args) => {
            let source = file::read(&args.schema, input).await?;
            return changes::check(args, source, &global.connect().await?, format, output).await;
        }
        SubjectCommand::Config(args) => {
            changes::configure(args, &global.connect().await?, format, output).await?
        }
        SubjectCommand::Delete(args) => {
            let question = changes::deletion_question(&args);
            let prompt = Prompt::new(user.as_deref_mut(), output);
            if !args.confirmation.is_given(&question, prompt).await? {
                return Ok(Exit::Failed);
            }
            changes::delete(args, &global.connect().await?, format, output).await?;
        }
    }
    Ok(Exit::Done)
}
