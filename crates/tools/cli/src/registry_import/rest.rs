//! Requests to the REST interface of the other registry.

use std::path::Path;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use flotilla_encoding::without_credentials;
use flotilla_net::{
    AllowedNetworks, NamedPem, OutboundCertificates, OutboundClient, OutboundRequest,
    OutboundResponse, check_url,
};
use flotilla_types::ErrorChain;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::arguments::ImportArgs;
use crate::error::{CommandError, RegistryError};
use crate::source::read_file;

const MEDIA_TYPES: &str = "application/vnd.schemaregistry.v1+json, application/json";
const RESPONSE_BYTES_MAX: usize = 16 << 20;
const ATTEMPTS_MAX: u32 = 5;
/// Doubles with each attempt.
const RETRY_DELAY: Duration = Duration::from_millis(200);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(30);
const MESSAGE_CHARACTERS_MAX: usize = 200;

pub(super) struct Rest {
    client: OutboundClient,
    /// Without a slash at its end.
    pub(super) url: String,
    headers: Vec<(String, Vec<u8>)>,
    timeout: Duration,
}

#[derive(Deserialize)]
struct ErrorBody {
    message: String,
}

impl Rest {
    pub(super) fn new(args: &ImportArgs, timeout: Duration) -> Result<Self, CommandError> {
        if check_url(&args.url).is_err() || args.url.contains(['?', '#']) {
            return Err(CommandError::usage(format!(
                "{} is not the URL of a registry: write http://HOST:PORT or https://HOST:PORT, and give a login with \
                 --source-login-file",
                without_credentials(&args.url)
            )));
        }
        let mut headers = vec![("accept".to_owned(), MEDIA_TYPES.into())];
        if let Some(value) = authorization(args)? {
            headers.push(("authorization".to_owned(), value.into()));
        }
        Ok(Self {
            client: client(args)?,
            url: args.url.trim_end_matches('/').to_owned(),
            headers,
            timeout,
        })
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, CommandError> {
        let read = self.read(path).await;
        read.map_err(|error| self.error(path, error))
    }

    /// `None` if the status is 404.
    pub(super) async fn get_if_found<T: DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<Option<T>, CommandError> {
        match self.read(path).await {
            Ok(body) => Ok(Some(body)),
            Err(RegistryError::Status { status: 404, .. }) => Ok(None),
            Err(error) => Err(self.error(path, error)),
        }
    }

    pub(super) fn error(&self, path: &str, source: RegistryError) -> CommandError {
        CommandError::Registry {
            url: format!("{}{path}", self.url),
            source,
        }
    }

    async fn read<T: DeserializeOwned>(&self, path: &str) -> Result<T, RegistryError> {
        Ok(serde_json::from_slice(&self.read_body(path).await?)?)
    }

    async fn read_body(&self, path: &str) -> Result<Vec<u8>, RegistryError> {
        let request = OutboundRequest {
            url: format!("{}{path}", self.url),
            headers: self.headers.clone(),
            body: Bytes::new(),
            time_limit: self.timeout,
        };
        let mut attempts = 0;
        loop {
            let mut delay = RETRY_DELAY * 2_u32.pow(attempts);
            attempts += 1;
            let error = match self
                .client
                .get_up_to(request.clone(), RESPONSE_BYTES_MAX + 1)
                .await
            {
                Ok(response) if response.body.len() > RESPONSE_BYTES_MAX => RegistryError::Limit {
                    what: "bytes in a response",
                    limit: RESPONSE_BYTES_MAX,
                },
                Ok(response) if response.status == 200 => return Ok(response.body),
                Ok(response) => {
                    if let Some(Ok(seconds)) = response.header("retry-after").map(str::parse) {
                        delay = delay.max(RETRY_AFTER_MAX.min(Duration::from_secs(seconds)));
                    }
                    status_error(&response)
                }
                Err(error) => error.into(),
            };
            if attempts == ATTEMPTS_MAX || !error.is_transient() {
                return Err(error);
            }
            tokio::time::sleep(delay).await;
        }
    }
}

/// Redirections are not followed, because the credentials are meant for one host.
fn status_error(response: &OutboundResponse) -> RegistryError {
    let message = match (
        response.header("location"),
        serde_json::from_slice(&response.body),
    ) {
        (Some(location), _) => format!("it redirects to {}", without_credentials(location)),
        (None, Ok(ErrorBody { message })) => message,
        (None, Err(_)) if response.body.is_empty() => "the response is empty".to_owned(),
        (None, Err(_)) => String::from_utf8_lossy(&response.body).into_owned(),
    };
    RegistryError::Status {
        status: response.status,
        message: message.chars().take(MESSAGE_CHARACTERS_MAX).collect(),
    }
}

fn authorization(args: &ImportArgs) -> Result<Option<String>, CommandError> {
    if let Some(file) = &args.source_login_file {
        let text = read_file(file)?;
        let login = text.trim_matches(['\r', '\n']);
        if !login.contains(':') || login.contains('\n') {
            let file = file.display();
            return Err(CommandError::file(format!(
                "{file} must have one line with USER:PASSWORD"
            )));
        }
        return Ok(Some(format!("Basic {}", STANDARD.encode(login))));
    }
    let Some(file) = &args.source_token_file else {
        return Ok(None);
    };
    let text = read_file(file)?;
    let token = text.trim();
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        let file = file.display();
        return Err(CommandError::file(format!(
            "{file} must have one token, and nothing else"
        )));
    }
    Ok(Some(format!("Bearer {token}")))
}

fn client(args: &ImportArgs) -> Result<OutboundClient, CommandError> {
    let pem = |name, file: Option<&Path>| {
        let text = file.map(read_file).transpose()?;
        Ok::<_, CommandError>(text.map(|text| NamedPem { name, text }))
    };
    let certificate = pem(
        "--source-certificate-file",
        args.source_certificate_file.as_deref(),
    )?;
    let key = pem("--source-key-file", args.source_key_file.as_deref())?;
    let certificates = OutboundCertificates {
        authorities: pem("--source-ca-file", args.source_ca_file.as_deref())?,
        own: certificate.zip(key),
    };
    // The request leaves the machine of the user who has named the address, so private networks need no protection.
    let everywhere =
        AllowedNetworks::parse("0.0.0.0/0,::/0").expect("invariant: both are networks");
    OutboundClient::new(everywhere)
        .and_then(|client| client.with_certificates(&certificates))
        .map_err(|error| CommandError::usage(ErrorChain(&error).to_string()))
}
