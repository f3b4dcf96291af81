//! The names by which calls about transactions find their coordinator.

use std::fmt;

use flotilla_protocol::ApiError;
use flotilla_state::groups::transactions::TransactionalId;
use flotilla_state::metadata::{MetadataState, Partition};
use flotilla_state::transaction::TransactionNumber;
use flotilla_types::{GroupId, NameError};

use crate::core::coordinators::Coordinated;
use crate::core::errors;

/// A transactional id as it is in the request. The call validates it.
#[derive(Clone)]
pub(crate) struct ById(String);

/// A consumer group that takes part in transactions.
#[derive(Clone)]
pub(crate) struct ByGroup(pub(crate) GroupId);

/// The number of a transaction, in decimal.
#[derive(Clone)]
pub(crate) struct ByNumber(String);

pub(crate) fn read_id(text: &str) -> Result<TransactionalId, ApiError> {
    TransactionalId::parse(text).map_err(|error| errors::invalid(error.to_string()))
}

pub(super) fn read_number(text: &str) -> Result<TransactionNumber, ApiError> {
    let number = text.parse().map(TransactionNumber::new);
    number.map_err(|_| errors::invalid("the number of the transaction is invalid"))
}

impl Coordinated for ById {
    fn parse(name: &str) -> Result<Self, NameError> {
        Ok(Self(name.to_owned()))
    }

    fn kind(&self) -> &'static str {
        "transactional id"
    }

    fn name(&self) -> &str {
        &self.0
    }
}

impl Coordinated for ByGroup {
    fn parse(name: &str) -> Result<Self, NameError> {
        GroupId::parse(name).map(Self)
    }

    fn kind(&self) -> &'static str {
        self.0.kind()
    }

    fn name(&self) -> &str {
        self.0.as_str()
    }
}

impl Coordinated for ByNumber {
    fn parse(name: &str) -> Result<Self, NameError> {
        Ok(Self(name.to_owned()))
    }

    fn kind(&self) -> &'static str {
        "transaction"
    }

    fn name(&self) -> &str {
        &self.0
    }

    fn coordinator_in<'a>(&self, metadata: &'a MetadataState) -> Option<&'a Partition> {
        let coordinator = read_number(&self.0).ok()?.coordinator();
        metadata.coordinators().get(usize::from(coordinator))
    }
}

impl fmt::Display for ById {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for ByGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for ByNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
