//! `key rotate`.

use flotilla_client::Admin;
use flotilla_types::Timestamp;

use super::arguments::RotateArgs;
use super::render;
use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, or_dash, time_text_in_seconds};

pub(super) async fn run(
    admin: &Admin,
    args: RotateArgs,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    if args.finish || args.cancel {
        return end_overlap(admin, &args, format, output).await;
    }
    let name = &args.name;
    let rotated = admin.rotate_key(name, args.overlap).await;
    if rotated.as_ref().is_err_and(|error| !error.is_definite()) {
        output.note(if args.overlap.is_zero() {
            "the key may have been rotated: repeat the command"
        } else {
            "the key may have been rotated: if `key list` shows an overlap, undo it with --cancel"
        });
    }
    let (key, overlap_end) =
        rotated.map_err(CommandError::cluster(format!("rotate key {name}")))?;
    print_secret(name, &key, overlap_end, format, output)
}

async fn end_overlap(
    admin: &Admin,
    args: &RotateArgs,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let name = &args.name;
    let (ended, kept, result) = if args.cancel {
        (admin.cancel_key_rotation(name).await, "old", "canceled")
    } else {
        (admin.finish_key_rotation(name).await, "newest", "finished")
    };
    ended.map_err(CommandError::cluster(format!(
        "end the overlap of key {name}"
    )))?;
    output.note(format_args!(
        "only the {kept} secret of key {name} works now"
    ));
    if format == OutputFormat::Json {
        output.result("name", name, result, format)?;
    }
    Ok(())
}

/// A closed pipe is an error here, because nobody would have a secret after the overlap.
fn print_secret(
    name: &str,
    key: &str,
    overlap_end: Option<Timestamp>,
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    let remedy = if let Some(end) = overlap_end {
        output.note(format_args!(
            "the old secret works until {}",
            or_dash(time_text_in_seconds(end))
        ));
        "undo the rotation with --cancel before then"
    } else {
        output.note("the old secret no longer works");
        "rotate the key again"
    };
    let printed = render::key(name, key, format, output).and_then(|()| output.flush());
    let source = match printed {
        Err(CommandError::Write(source)) => source,
        other => return other,
    };
    output.note(format_args!("the new secret is lost: {remedy}"));
    Err(CommandError::Save {
        name: format!("the new secret of key {name}"),
        source,
    })
}

#[cfg(test)]
mod tests {
    use std::io::{self, BufWriter};
    use std::net::Shutdown;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn secret_that_is_written_to_a_closed_pipe_is_an_error() {
        let (_reader, writer) = UnixStream::pair().unwrap();
        writer.shutdown(Shutdown::Write).unwrap();
        let mut output = Output::new(Box::new(BufWriter::new(writer)), Box::new(io::sink()));
        let error =
            print_secret("shop", "secret", None, OutputFormat::Table, &mut output).unwrap_err();
        assert!(!error.is_broken_pipe());
        assert!(error.message().contains("the new secret of key shop"));
    }
}
