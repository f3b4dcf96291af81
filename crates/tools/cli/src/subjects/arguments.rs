//! The arguments of `subject`.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand, ValueEnum, value_parser};
use flotilla_client::internal::subjects::SchemaReference;
use flotilla_types::{CompatibilityLevel, SchemaType, SubjectError, SubjectMode, SubjectName};

use crate::prompt::Confirmation;
use crate::source::Source;

#[derive(Clone, Debug, Subcommand)]
pub enum SubjectCommand {
    /// List the subjects, or the versions of one subject
    List(ListArgs),
    /// Print a schema, in a form that can be edited and registered again
    Show(ShowArgs),
    /// Add a schema to a subject as its next version, unless the subject has it
    Register(GivenSchema),
    /// Check whether a schema is compatible with a subject, without registering it
    ///
    /// The exit code is 5 if it is not.
    Check(CheckArgs),
    /// Show the differences between two versions of a subject
    Diff(DiffArgs),
    /// Show or change the settings of a subject, or the defaults for all subjects
    Config(ConfigArgs),
    /// Delete a subject or one of its versions
    ///
    /// Without --permanent, records with the ids of the deleted versions can still be decoded.
    Delete(DeleteArgs),
}

#[derive(Args, Clone, Debug)]
pub struct ListArgs {
    /// List the versions of this subject
    #[arg(value_parser = SubjectName::parse)]
    pub(super) subject: Option<SubjectName>,
    /// List only the subjects whose names begin with this text
    #[arg(long, value_name = "TEXT", conflicts_with = "subject")]
    pub(super) prefix: Option<String>,
    /// Also list what is softly deleted, and subjects that have only settings
    #[arg(long)]
    pub(super) deleted: bool,
}

#[derive(Args, Clone, Debug)]
pub struct ShowArgs {
    /// Name of the subject
    #[arg(value_parser = SubjectName::parse, required_unless_present = "id")]
    pub(super) subject: Option<SubjectName>,
    /// The version, which can be softly deleted [default: the latest one]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(super) version: Option<u32>,
    /// Print the schema with this id
    #[arg(long, value_name = "ID", conflicts_with_all = ["subject", "version"])]
    pub(super) id: Option<u32>,
}

#[derive(Args, Clone, Debug)]
pub struct GivenSchema {
    /// Name of the subject. Serializers use TOPIC-value and TOPIC-key
    #[arg(value_parser = SubjectName::parse)]
    pub(super) subject: SubjectName,
    /// File with the schema; - means stdin
    #[arg(short, long, value_name = "FILE", value_parser = Source::parse)]
    pub(super) file: Source,
    /// Format of the schema [default: by the extension .avsc, .proto or .json]
    #[arg(
        long = "type",
        value_name = "TYPE",
        ignore_case = true,
        value_parser = one_of(SchemaType::ALL, SchemaType::as_str, SchemaType::parse)
    )]
    pub(super) schema_type: Option<SchemaType>,
    /// A schema that this one refers to; can be repeated. NAME is the full name of an Avro type, the path of an import,
    /// or the target of $ref. The default version is the latest one
    #[arg(long = "reference", value_name = "NAME=SUBJECT[:VERSION]", value_parser = parse_reference)]
    pub(super) references: Vec<SchemaReference>,
    /// Sort the parts of the schema whose order has no meaning
    #[arg(long)]
    pub(super) normalize: bool,
}

#[derive(Args, Clone, Debug)]
pub struct CheckArgs {
    #[command(flatten)]
    pub(super) schema: GivenSchema,
    /// Compare only with this version [default: as the compatibility level requires]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(super) version: Option<u32>,
}

#[derive(Args, Clone, Debug)]
pub struct DiffArgs {
    /// Name of the subject
    #[arg(value_parser = SubjectName::parse)]
    pub(super) subject: SubjectName,
    /// The old version [default: the one before --to]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(super) from: Option<u32>,
    /// The new version [default: the latest one]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(super) to: Option<u32>,
}

#[derive(Args, Clone, Debug)]
pub struct ConfigArgs {
    /// Name of the subject [default: the defaults for all subjects]
    #[arg(value_parser = SubjectName::parse)]
    pub(super) subject: Option<SubjectName>,
    /// The compatibility that a new version must have
    #[arg(
        long,
        value_name = "LEVEL",
        ignore_case = true,
        value_parser = one_of(CompatibilityLevel::ALL, CompatibilityLevel::as_str, CompatibilityLevel::parse)
    )]
    pub(super) compatibility: Option<CompatibilityLevel>,
    /// Which changes are accepted
    #[arg(
        long,
        value_name = "MODE",
        ignore_case = true,
        value_parser = one_of(SubjectMode::ALL, SubjectMode::as_str, SubjectMode::parse)
    )]
    pub(super) mode: Option<SubjectMode>,
    /// Whether schemas are always normalized
    #[arg(long, value_name = "BOOL")]
    pub(super) normalize: Option<bool>,
    /// Return a setting to its default; can be repeated
    #[arg(long, value_name = "SETTING", value_enum)]
    pub(super) reset: Vec<Setting>,
    /// Allow the mode IMPORT even if there are versions
    #[arg(long, requires = "mode")]
    pub(super) force: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Setting {
    /// The compatibility level, and normalize
    Compatibility,
    /// The mode
    Mode,
}

#[derive(Args, Clone, Debug)]
pub struct DeleteArgs {
    /// Name of the subject
    #[arg(value_parser = SubjectName::parse)]
    pub(super) subject: SubjectName,
    /// Delete only this version [default: all versions, and the settings]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    pub(super) version: Option<u32>,
    /// Remove what is already softly deleted. Records with an id that no subject has can no longer be decoded
    #[arg(long)]
    pub(super) permanent: bool,
    #[command(flatten)]
    pub(super) confirmation: Confirmation,
}

/// A parser whose values appear in the help and in completions.
fn one_of<T: Copy + Send + Sync + 'static>(
    all: &[T],
    word: fn(T) -> &'static str,
    parse: fn(&str) -> Result<T, SubjectError>,
) -> impl TypedValueParser<Value = T> + use<T> {
    PossibleValuesParser::new(all.iter().copied().map(word)).try_map(move |text| parse(&text))
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ReferenceError {
    #[error("expected NAME=SUBJECT or NAME=SUBJECT:VERSION, as in shop.Money=money:2")]
    Form,
    #[error("the version must be a number from 1, or latest")]
    Version,
    #[error(transparent)]
    Subject(#[from] SubjectError),
}

/// The name of a subject can contain colons, so only a number or `latest` after the last one is a version.
pub(crate) fn parse_reference(text: &str) -> Result<SchemaReference, ReferenceError> {
    const LATEST: u32 = 0;
    let (name, target) = text.split_once('=').ok_or(ReferenceError::Form)?;
    if name.is_empty() {
        return Err(ReferenceError::Form);
    }
    let (subject, version) = match target.rsplit_once(':') {
        Some((subject, "latest")) => (subject, LATEST),
        Some((subject, digits)) if digits.bytes().all(|byte| byte.is_ascii_digit()) => {
            match digits.parse() {
                Ok(version @ 1..) => (subject, version),
                _ => return Err(ReferenceError::Version),
            }
        }
        _ => (target, LATEST),
    };
    Ok(SchemaReference {
        name: name.to_owned(),
        subject: SubjectName::parse(subject)?.to_string(),
        version,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reference_has_a_version_only_after_its_last_colon() {
        for (text, subject, version) in [
            ("a/b.proto=money", "money", 0),
            ("shop.Money=money:2", "money", 2),
            ("a=urn:money", "urn:money", 0),
            ("a=money:7:latest", "money:7", 0),
        ] {
            let reference = parse_reference(text).unwrap();
            assert_eq!((&*reference.subject, reference.version), (subject, version));
        }
        for wrong in [
            "money",
            "=money",
            "a=",
            "a=money:0",
            "a=money:",
            "a=money:99999999999",
        ] {
            assert!(parse_reference(wrong).is_err(), "{wrong}");
        }
    }
}
