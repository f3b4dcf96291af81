//! The configuration of a connector in a request body.

use axum::extract::{FromRequest, Request};
use flotilla_cdc_config::{ConnectorFile, ConnectorFileError, PropertyErrors};
use flotilla_client::WorkName;

use crate::extract::{read_json, work_name};
use crate::problem::{Problem, ProblemCode};
use crate::state::HttpState;

/// Four times the properties that a cluster stores, for white space and escapes.
const FILE_BYTES_MAX: usize = 256 << 10;

impl FromRequest<HttpState> for ConnectorFile {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &HttpState) -> Result<Self, Problem> {
        let body = read_json(request, state).await?;
        if body.bytes.len() > FILE_BYTES_MAX {
            let detail = format!(
                "the configuration has {} bytes, but the limit is {FILE_BYTES_MAX}, and a quarter of that without its syntax",
                body.bytes.len()
            );
            return Err(Problem::new(ProblemCode::BodyTooLarge, detail));
        }
        Ok(Self::parse(&body.bytes)?)
    }
}

impl From<ConnectorFileError> for Problem {
    fn from(error: ConnectorFileError) -> Self {
        Self::invalid(error.to_string())
    }
}

impl From<PropertyErrors> for Problem {
    fn from(errors: PropertyErrors) -> Self {
        Self::invalid(errors.to_string())
    }
}

/// The name of a new connector.
pub(super) fn name_in(file: &ConnectorFile) -> Result<WorkName, Problem> {
    let name = file.name.as_ref().ok_or_else(|| {
        let detail = "the connector has no name: send {\"name\": \"NAME\", \"config\": {…}}, or PUT the properties to \
                      /connectors/NAME/config";
        Problem::invalid(detail)
    })?;
    work_name(name)
}

/// Refuses a body that is meant for another connector than the path.
pub(super) fn refuse_other_name(file: &ConnectorFile, path: &str) -> Result<(), Problem> {
    match &file.name {
        Some(name) if name != path => Err(Problem::invalid(format!(
            "the body has the name {name}, but the path has the name {path}"
        ))),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connector_name_is_validated() {
        let file = |text: &str| ConnectorFile::parse(text.as_bytes()).unwrap();
        let shop = file(r#"{"name": "shop"}"#);
        assert_eq!(name_in(&shop).unwrap().as_str(), "shop");
        for (text, expected) in [
            ("{}", "has no name"),
            (r#"{"name": "my shop"}"#, "must not contain ' '"),
        ] {
            let error = name_in(&file(text)).unwrap_err().into_json();
            assert!(error.contains(expected), "{error}");
        }
        assert!(refuse_other_name(&shop, "shop").is_ok());
        assert!(refuse_other_name(&shop, "other").is_err());
    }
}
