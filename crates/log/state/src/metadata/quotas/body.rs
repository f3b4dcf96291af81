//! The encoding of quotas in commands and images. The numbers of fields must never change.

use flotilla_config::{QuotaError, QuotaKind, QuotaLimits, QuotaSubject};
use flotilla_types::{Principal, TopicId};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

use super::{OnBehalf, QuotaTable, QuotaUpdate};
use crate::metadata::command::{FORMAT, WHAT};
use crate::metadata::command_body::CommandBody;
use crate::{DecodeError, wire};

#[derive(Encode, Decode)]
pub(in crate::metadata) struct QuotaUpdateBody {
    #[n(0)]
    subject: String,
    #[n(1)]
    set: Vec<(String, u64)>,
    #[n(2)]
    unset: Vec<String>,
}

#[derive(Encode, Decode)]
pub(in crate::metadata) struct OnBehalfBody {
    #[n(0)]
    caller: String,
    #[n(1)]
    shared: Vec<u64>,
    /// It is encoded separately, so that the depth of commands is bounded, regardless of the input.
    #[n(2)]
    command: ByteVec,
}

#[derive(Encode, Decode)]
pub(in crate::metadata) struct QuotasImage {
    #[n(0)]
    version: u64,
    #[n(1)]
    quotas: Vec<(String, Vec<(String, u64)>)>,
}

impl QuotaUpdateBody {
    pub(in crate::metadata) fn of(update: &QuotaUpdate) -> Self {
        Self {
            subject: update.subject.to_string(),
            set: update.set.entries().collect(),
            unset: update.unset.iter().map(ToString::to_string).collect(),
        }
    }

    pub(in crate::metadata) fn read_all(
        bodies: Vec<Self>,
    ) -> Result<Vec<QuotaUpdate>, DecodeError> {
        let updates: Result<_, _> = bodies.into_iter().map(Self::read).collect();
        updates.map_err(|_| invalid_quota(WHAT))
    }

    fn read(self) -> Result<QuotaUpdate, QuotaError> {
        let unset = self.unset.iter().map(|key| QuotaKind::parse(key));
        Ok(QuotaUpdate {
            subject: QuotaSubject::parse(&self.subject)?,
            set: QuotaLimits::parse(self.set)?,
            unset: unset.collect::<Result<_, _>>()?,
        })
    }
}

impl OnBehalfBody {
    pub(in crate::metadata) fn of(request: &OnBehalf) -> Self {
        Self {
            caller: request.caller.to_string(),
            shared: request.shared.iter().map(|id| id.get()).collect(),
            command: request.command.encode().into(),
        }
    }

    pub(in crate::metadata) fn read(self) -> Result<OnBehalf, DecodeError> {
        let body: CommandBody = wire::decode(WHAT, FORMAT, &self.command)?;
        let is_nested = matches!(body, CommandBody::OnBehalf(_));
        wire::ensure(WHAT, !is_nested, "a command has two callers")?;
        Ok(OnBehalf {
            caller: read_principal(WHAT, &self.caller)?,
            shared: self.shared.into_iter().map(TopicId::new).collect(),
            command: body.into_command()?,
        })
    }
}

impl QuotasImage {
    /// `None` if there has never been a quota, as in images of earlier format levels.
    pub(in crate::metadata) fn unless_untouched(table: &QuotaTable) -> Option<Self> {
        let quotas = table.iter();
        let quotas =
            quotas.map(|(subject, limits)| (subject.to_string(), limits.entries().collect()));
        (table.version > 0).then(|| Self {
            version: table.version,
            quotas: quotas.collect(),
        })
    }

    pub(in crate::metadata) fn restore(
        self,
        what: &'static str,
    ) -> Result<QuotaTable, DecodeError> {
        let read = |(subject, limits): (String, Vec<_>)| {
            let limits = QuotaLimits::parse(limits).ok();
            let limits = limits.filter(|limits| !limits.is_empty());
            QuotaSubject::parse(&subject).ok().zip(limits)
        };
        let quotas: Option<_> = self.quotas.into_iter().map(read).collect();
        Ok(QuotaTable {
            version: self.version,
            quotas: quotas.ok_or_else(|| invalid_quota(what))?,
        })
    }
}

pub(in crate::metadata) fn read_principal(
    what: &'static str,
    text: &str,
) -> Result<Principal, DecodeError> {
    Principal::parse(text).map_err(|_| DecodeError::Contradiction {
        what,
        contradiction: "invalid principal",
    })
}

fn invalid_quota(what: &'static str) -> DecodeError {
    DecodeError::Contradiction {
        what,
        contradiction: "invalid quota",
    }
}
