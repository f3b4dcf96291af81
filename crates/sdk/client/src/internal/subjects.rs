//! Calls to the schema registry. Its REST interface translates between two wire formats, so it uses the generated messages.

pub use flotilla_protocol::v1::{
    CheckSubjectVersionRequest, CheckSubjectVersionResponse, ConfigureSubjectRequest,
    ConfigureSubjectResponse, DeleteSubjectVersionsRequest, DeleteSubjectVersionsResponse,
    DescribeSubjectRequest, DescribeSubjectResponse, FindSubjectVersionRequest,
    FindSubjectVersionResponse, GetRegisteredSchemaRequest, GetRegisteredSchemaResponse,
    GetSubjectVersionRequest, GetSubjectVersionResponse, IdentifiedSchema,
    ImportSubjectVersionRequest, ImportSubjectVersionResponse, ListSubjectsRequest,
    ListSubjectsResponse, RegisterSubjectVersionRequest, RegisterSubjectVersionResponse,
    SchemaDependency, SchemaMetadata, SchemaReference, SchemaSource, SchemaTags, Subject,
    SubjectSettings, SubjectVersion,
};
use flotilla_protocol::{Rpc, WireMessage};
pub use flotilla_types::{
    CompatibilityLevel, SchemaGuid, SchemaId, SchemaType, SubjectError, SubjectMode, SubjectName,
};

use crate::core::Repeat;
use crate::{Admin, Client, ClientError, ErrorCode};

/// Makes a call of the service `Subjects`, with retries. For a deletion, use [`delete`].
pub async fn call<R>(client: &Client, request: R) -> Result<R::Response, ClientError>
where
    R: Rpc<Response: WireMessage> + WireMessage,
{
    let changes = [
        ConfigureSubjectRequest::METHOD,
        ImportSubjectVersionRequest::METHOD,
        RegisterSubjectVersionRequest::METHOD,
    ];
    let repeat = if changes.contains(&R::METHOD) {
        Repeat::Always
    } else {
        Repeat::ReadOnly
    };
    client.core.call(repeat, request).await
}

/// Is not repeated after an unknown result: a second deletion of the latest version would delete another one.
pub async fn delete(
    client: &Client,
    request: DeleteSubjectVersionsRequest,
) -> Result<Vec<u32>, ClientError> {
    let response = client.core.call(Repeat::IfDefinite, request).await?;
    Ok(response.versions)
}

/// Reads all pages of the subjects whose names begin with `prefix`.
pub async fn list(client: &Client, prefix: &str) -> Result<ListSubjectsResponse, ClientError> {
    let mut all = ListSubjectsResponse::default();
    loop {
        let request = ListSubjectsRequest {
            prefix: prefix.to_owned(),
            page_token: all.next_page_token,
        };
        let page = client.core.call(Repeat::ReadOnly, request).await?;
        all.subjects.extend(page.subjects);
        all.defaults = page.defaults;
        all.next_page_token = page.next_page_token;
        if all.next_page_token.is_empty() {
            return Ok(all);
        }
    }
}

/// The subjects of [`list`]. A node of a release without the registry has none.
pub async fn list_if_supported(client: &Client, prefix: &str) -> Result<Vec<Subject>, ClientError> {
    let listed = empty_if_unsupported(list(client, prefix).await)?;
    Ok(listed.subjects)
}

/// Whether the caller may describe any subject. Reads only the first page.
pub async fn any_exists(client: &Client) -> Result<bool, ClientError> {
    let page = empty_if_unsupported(call(client, ListSubjectsRequest::default()).await)?;
    Ok(!page.subjects.is_empty() || !page.next_page_token.is_empty())
}

fn empty_if_unsupported(
    listed: Result<ListSubjectsResponse, ClientError>,
) -> Result<ListSubjectsResponse, ClientError> {
    match listed {
        // The node is of a release without the registry.
        Err(error) if error.code() == ErrorCode::InvalidArgument => {
            Ok(ListSubjectsResponse::default())
        }
        listed => listed,
    }
}

/// Whether a subject has a version, even a softly deleted one.
pub async fn has_versions(admin: &Admin, subject: &SubjectName) -> Result<bool, ClientError> {
    let subject = Some(subject.to_string());
    let request = DescribeSubjectRequest { subject };
    let found = admin.core().call(Repeat::ReadOnly, request).await?.subject;
    Ok(found.is_some_and(|subject| !subject.versions.is_empty()))
}

/// `None` if the node is of a release without the registry.
pub async fn describe_if_supported(
    client: &Client,
    subject: &SubjectName,
) -> Result<Option<Subject>, ClientError> {
    let request = DescribeSubjectRequest {
        subject: Some(subject.to_string()),
    };
    let response = client
        .core
        .call_if_supported(Repeat::ReadOnly, request)
        .await?;
    Ok(response.and_then(|response| response.subject))
}
