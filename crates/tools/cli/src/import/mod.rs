//! `import kafka`: the commands around `flotilla-import`.

mod arguments;
mod reporter;

use std::num::NonZeroUsize;

use flotilla_import::{
    CopyOptions, Depth, FinishOptions, Import, ImportRequest, Level, Selection, Target,
};

pub(crate) use self::arguments::ImportCommand;
use self::arguments::{CopyArgs, FinishArgs, KafkaStep, SourceArgs, VerifyArgs};
use self::reporter::Reporter;
use crate::context::Context;
use crate::error::CommandError;
use crate::output::{OutputFormat, one_line};
use crate::{Exit, GlobalOptions, registry_import};

/// A call of an import creates all partitions, or shares the network with 24 MiB of others. Each node gets only a part of its time.
const TIMEOUT_FACTOR: u32 = 6;

pub(crate) async fn run(
    command: ImportCommand,
    context: Context<'_>,
) -> Result<Exit, CommandError> {
    let ImportCommand::Kafka(step) = command;
    match *step {
        KafkaStep::Check(args) => Box::pin(check(args, context)).await,
        KafkaStep::Copy(args) => Box::pin(copy(args, context)).await,
        KafkaStep::Finish(args) => Box::pin(finish(args, context)).await,
        KafkaStep::Verify(args) => Box::pin(verify(args, context)).await,
        KafkaStep::Cancel(args) => {
            flotilla_import::cancel(&args.state, target(context.global).await?).await?;
            context
                .output
                .note("the import is canceled, and its copy is deleted");
            Ok(Exit::Done)
        }
    }
}

async fn check(args: SourceArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let report = flotilla_import::check(&request(args)?, &target(context.global).await?).await?;
    match context.global.output {
        OutputFormat::Json => context.output.json(&report)?,
        OutputFormat::Table => {
            for finding in &report.findings {
                context.output.line(reporter::line_of(finding))?;
            }
            context.output.line(format_args!(
                "checked: topics: {}, partitions: {}, MiB: {}, groups: {}, access rules: {}, quotas: {}",
                report.topics.len(),
                report.partitions,
                report.bytes.div_ceil(1 << 20),
                report.groups,
                report.access_rules,
                report.quotas
            ))?;
        }
    }
    Ok(
        match report.findings.iter().map(|finding| finding.level).max() {
            Some(Level::Error) => Exit::Failed,
            Some(Level::Unsupported) => Exit::Partial,
            Some(Level::Warning) | None => Exit::Done,
        },
    )
}

async fn copy(args: CopyArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    if args.rate == Some(0) {
        return Err(CommandError::usage("--rate must be above 0"));
    }
    let options = CopyOptions {
        follows: args.follow,
        bytes_per_second: args.rate.and_then(NonZeroUsize::new),
        skips_deleted: args.skip_deleted,
        retry_timeout: args.retry_for,
    };
    let request = request(args.source)?;
    let target = target(context.global).await?;
    let mut reporter = Reporter::new(context.output, reporter::copied);
    let mut import =
        Import::begin_or_resume(request, &args.state.state, target, &mut reporter).await?;
    let progress = flotilla_import::copy(&mut import, options, &mut reporter).await?;
    context.output.clear_progress();
    match context.global.output {
        OutputFormat::Json => context.output.json(&progress)?,
        OutputFormat::Table => context.output.line(reporter::copied(progress))?,
    }
    Ok(Exit::Done)
}

async fn finish(args: FinishArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let mut import = Import::open(&args.state.state, target(context.global).await?)?;
    let mut exit = Exit::Done;
    if let Some(url) = args.registry {
        let schemas = registry_import::ImportArgs::without_credentials(url, args.skip_unsupported);
        exit = Box::pin(registry_import::run(
            schemas,
            context.global,
            context.output,
        ))
        .await?;
        if !matches!(exit, Exit::Done | Exit::Partial) {
            return Ok(exit);
        }
    }
    let options = FinishOptions {
        quiet_period: args.quiet_for,
        skips_unsupported: args.skip_unsupported,
        skips_deleted: args.skip_deleted,
        imports_acls: !args.without_acls,
        imports_quotas: !args.without_quotas,
        excluded_groups: args.excluded_groups,
    };
    let mut reporter = Reporter::new(context.output, reporter::copied);
    let report = flotilla_import::finish(&mut import, &options, &mut reporter).await?;
    context.output.clear_progress();
    match context.global.output {
        OutputFormat::Json => context.output.json(&report)?,
        OutputFormat::Table => context.output.line(format_args!(
            "finished: topics: {}, groups: {}, access rules: {}, quotas: {}, skipped: {}",
            report.topics, report.groups, report.access_rules, report.quotas, report.skipped
        ))?,
    }
    Ok(if report.skipped > 0 {
        Exit::Partial
    } else {
        exit
    })
}

async fn verify(args: VerifyArgs, context: Context<'_>) -> Result<Exit, CommandError> {
    let import = Import::open(&args.state.state, target(context.global).await?)?;
    let depth = if args.without_records {
        Depth::WithoutRecords
    } else {
        Depth::Everything
    };
    let mut reporter = Reporter::new(context.output, reporter::compared);
    let report = flotilla_import::verify(&import, depth, &mut reporter).await?;
    context.output.clear_progress();
    match context.global.output {
        OutputFormat::Json => context.output.json(&report)?,
        OutputFormat::Table => {
            for (kind, lines) in [("note", &report.notes), ("different", &report.differences)] {
                for line in lines {
                    context
                        .output
                        .line(format_args!("{kind}: {}", one_line(line)))?;
                }
            }
            context.output.line(format_args!(
                "verified: partitions: {}, equal records: {}, offsets of groups: {}, differences: {}",
                report.partitions,
                report.equal_records,
                report.offsets_of_groups,
                report.differences.len()
            ))?;
        }
    }
    Ok(if report.differences.is_empty() {
        Exit::Done
    } else {
        Exit::Different
    })
}

async fn target(global: &GlobalOptions) -> Result<Target, CommandError> {
    // A wrong address fails after the usual time.
    drop(global.connect_patiently().await?);
    let global = GlobalOptions {
        timeout: global.timeout.saturating_mul(TIMEOUT_FACTOR),
        ..global.clone()
    };
    let client = global.connect_patiently().await?;
    Ok(Target::new(client, move || global.now()))
}

fn request(args: SourceArgs) -> Result<ImportRequest, CommandError> {
    // The later steps may run in another directory.
    let command_config = match &args.command_config {
        Some(file) => Some(std::path::absolute(file).map_err(CommandError::cannot_read(file))?),
        None => None,
    };
    Ok(ImportRequest {
        from: args.from,
        command_config,
        selection: Selection {
            topics: args.topics,
            excluded_topics: args.excluded_topics,
            excluded_groups: args.excluded_groups,
        },
        replication_factor: args.replication_factor,
    })
}
