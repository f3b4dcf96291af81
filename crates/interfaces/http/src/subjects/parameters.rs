//! The parts of paths, and the query.

use std::collections::BTreeMap;
use std::fmt;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use flotilla_types::{SubjectError, SubjectName};

use super::errors::{Number, RegistryError};
use super::unsupported;
use crate::extract::InQuery;
use crate::problem::Problem;
use crate::state::HttpState;

/// What stands before the name of a subject in the default context.
pub(super) const DEFAULT_CONTEXT: &str = ":.:";
/// The same for all contexts.
const ANY_CONTEXT: &str = ":*:";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Version {
    Latest,
    Number(u32),
}

/// The query. Unknown parameters have no effect, as in Confluent's registry.
pub(super) struct Parameters(Vec<(String, String)>);

/// The part of a list that `offset` and `limit` select.
#[derive(Clone, Copy, Debug)]
pub(super) struct Page {
    offset: usize,
    limit: usize,
}

/// The versions or subjects that `deleted` and `deletedOnly` select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deleted {
    Excluded,
    Included,
    Only,
}

pub(super) fn subject_name(text: &str) -> Result<SubjectName, RegistryError> {
    SubjectName::parse(text)
        .map_err(|error| RegistryError::new(Number::InvalidSubject, error.to_string()))
}

impl Version {
    pub(super) fn parse(text: &str) -> Result<Self, RegistryError> {
        let trimmed = text.trim();
        if trimmed.eq_ignore_ascii_case("latest") {
            return Ok(Self::Latest);
        }
        match trimmed.parse::<i32>() {
            Ok(-1) => Ok(Self::Latest),
            Ok(number @ 1..) => Ok(Self::Number(number.unsigned_abs())),
            _ => Err(RegistryError::new(
                Number::InvalidVersion,
                format!(
                    "The specified version '{text}' is not a valid version id. Allowed values are between [1, 2^31-1] \
                     and the string \"latest\""
                ),
            )),
        }
    }

    pub(super) const fn number(self) -> Option<u32> {
        match self {
            Self::Latest => None,
            Self::Number(number) => Some(number),
        }
    }

    /// For the calls in which an absent version has another meaning.
    pub(super) fn number_or_zero(self) -> u32 {
        self.number().unwrap_or(0)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => f.write_str("-1"),
            Self::Number(number) => number.fmt(f),
        }
    }
}

impl FromRequestParts<HttpState> for Parameters {
    type Rejection = RegistryError;

    async fn from_request_parts(
        parts: &mut Parts,
        state: &HttpState,
    ) -> Result<Self, RegistryError> {
        let InQuery(mut pairs) =
            InQuery::<Vec<(String, String)>>::from_request_parts(parts, state).await?;
        pairs.retain(|(name, value)| !value.is_empty() || name == "value");
        for (name, value) in &pairs {
            unsupported::refuse_parameter(name)?;
            if name == "subject" {
                without_context(value)?;
            }
        }
        Ok(Self(pairs))
    }
}

impl Parameters {
    /// False if the parameter is absent. Some clients write `True`.
    pub(super) fn flag(&self, name: &str) -> Result<bool, Problem> {
        match self.get(name) {
            None => Ok(false),
            Some(value) if value.eq_ignore_ascii_case("false") => Ok(false),
            Some(value) if value.eq_ignore_ascii_case("true") => Ok(true),
            Some(value) => Err(Problem::invalid(format!(
                "{name} is {value:?}: use true or false"
            ))),
        }
    }

    pub(super) fn deleted(&self) -> Result<Deleted, Problem> {
        // Confluent's client for Python has the second spelling.
        let is_only = self.flag("deletedOnly")? || self.flag("deleted_only")?;
        Ok(match (is_only, self.flag("deleted")?) {
            (true, _) => Deleted::Only,
            (false, true) => Deleted::Included,
            (false, false) => Deleted::Excluded,
        })
    }

    pub(super) fn page(&self) -> Result<Page, Problem> {
        let offset = usize::try_from(self.integer("offset")?.unwrap_or(0));
        // A negative limit stands for none.
        let limit = usize::try_from(self.integer("limit")?.unwrap_or(-1));
        Ok(Page {
            offset: offset.map_err(|_| Problem::invalid("offset must not be negative"))?,
            limit: limit.unwrap_or(usize::MAX),
        })
    }

    pub(super) fn subject_prefix(&self) -> Result<&str, RegistryError> {
        without_context(self.get("subjectPrefix").unwrap_or_default())
    }

    /// The subject in which the client expects an id. A context alone is none.
    pub(super) fn subject(&self) -> Option<SubjectName> {
        SubjectName::parse(without_context(self.get("subject")?).ok()?).ok()
    }

    /// The pairs of the repeated parameters `key` and `value`.
    pub(super) fn properties(&self) -> Result<BTreeMap<String, String>, Problem> {
        let all = |name: &'static str| {
            let pairs = self.0.iter().filter(move |(given, _)| given == name);
            pairs.map(|(_, value)| value.clone())
        };
        if all("key").count() != all("value").count() || self.get("key").is_none() {
            return Err(Problem::invalid(
                "give the parameters key and value once for each property",
            ));
        }
        Ok(all("key").zip(all("value")).collect())
    }

    /// Whether the client asks for Protobuf as a descriptor.
    pub(super) fn is_serialized(&self) -> Result<bool, RegistryError> {
        match self.get("format") {
            None | Some("default") => Ok(false),
            Some("serialized") => Ok(true),
            Some(format) => Err(RegistryError::new(
                Number::NotPermitted,
                format!(
                    "the format {format:?} is not supported: use serialized, or remove the parameter and read the references"
                ),
            )),
        }
    }

    fn integer(&self, name: &str) -> Result<Option<i64>, Problem> {
        let read = |value: &str| {
            let number = value.parse();
            number.map_err(|_| Problem::invalid(format!("{name} is {value:?}: use an integer")))
        };
        self.get(name).map(read).transpose()
    }

    fn get(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(given, _)| given == name);
        found.map(|(_, value)| value.as_str())
    }
}

impl Page {
    pub(super) fn of<T>(self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        items
            .into_iter()
            .skip(self.offset)
            .take(self.limit)
            .collect()
    }
}

impl Deleted {
    pub(super) const fn selects(self, is_deleted: bool) -> bool {
        match self {
            Self::Excluded => !is_deleted,
            Self::Included => true,
            Self::Only => is_deleted,
        }
    }
}

fn without_context(text: &str) -> Result<&str, RegistryError> {
    let name = text
        .strip_prefix(DEFAULT_CONTEXT)
        .or_else(|| text.strip_prefix(ANY_CONTEXT));
    let name = name.unwrap_or(text);
    if name.starts_with(":.") {
        let message = SubjectError::Context.to_string();
        return Err(RegistryError::new(Number::InvalidSubject, message));
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_is_latest_or_a_positive_integer_of_31_bits() {
        let read = |text| Version::parse(text).ok();
        assert_eq!(read("LATEST"), Some(Version::Latest));
        assert_eq!(read("-1"), Some(Version::Latest));
        assert_eq!(read("2147483647"), Some(Version::Number(2_147_483_647)));
        for invalid in ["0", "-2", "2147483648", "1.0", "first", ""] {
            assert_eq!(read(invalid), None, "{invalid}");
        }
    }
}
