//! What the user asks to import.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::error::ImportError;
use crate::selection::Selection;
use crate::source::{Security, Source};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ImportRequest {
    /// Brokers of Kafka, each as `HOST:PORT`.
    pub from: Vec<String>,
    /// A file with the properties of a client.
    pub command_config: Option<PathBuf>,
    pub selection: Selection,
    /// Default: that of a new topic.
    pub replication_factor: Option<u32>,
}

impl ImportRequest {
    pub(crate) fn source(&self) -> Result<Source, ImportError> {
        let security = match &self.command_config {
            None => Security::default(),
            Some(file) => Security::read(file).map_err(|source| ImportError::Properties {
                file: file.clone(),
                source,
            })?,
        };
        Ok(Source::new(self.from.clone(), security))
    }
}
