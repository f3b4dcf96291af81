//! The keys of a subscription for logins, fixed headers and token requests. They need format level 2.

use crate::key_table::{Key, Syntax, key_table};
use crate::subscription_values as values;
use crate::{FixedHeader, SubscriptionSecret};

/// How the requests of a subscription reach its endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EndpointOptions {
    /// `basic_password`: password for Basic authentication, or `off`; default `off`.
    pub basic_password: Option<SubscriptionSecret>,
    /// `basic_user`: user name for Basic authentication, or `off`; default `off`.
    pub basic_user: Option<String>,
    /// `header_encoding`: `utf-8` or `ascii`; default `utf-8`.
    pub header_encoding: HeaderEncoding,
    /// `headers`: headers of every request, as `NAME=SECRET` with commas between, or `off`; default `off`. Sorted by name.
    pub headers: Vec<FixedHeader>,
    /// `oauth_audience`: the parameter `audience` of token requests, or `off`; default `off`.
    pub oauth_audience: Option<String>,
    /// `oauth_client_auth`: `basic` or `post`; default `basic`.
    pub oauth_client_auth: ClientAuthentication,
    /// `oauth_resource`: the parameter `resource` of token requests (RFC 8707), or `off`; default `off`. Several have
    /// spaces between.
    pub oauth_resource: Option<String>,
}

/// Which characters the values of headers can have without percent-encoding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum HeaderEncoding {
    #[default]
    Utf8,
    /// For frameworks that read headers as Latin-1, or refuse other characters.
    Ascii,
}

/// Where a token request has the id and the secret of the client (RFC 6749, section 2.3.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientAuthentication {
    /// In the header `Authorization`.
    #[default]
    Basic,
    /// In the body.
    Post,
}

const ENCODING: Syntax<HeaderEncoding> = Syntax::new(
    "utf-8 or ascii",
    |text| match text {
        "utf-8" => Some(HeaderEncoding::Utf8),
        "ascii" => Some(HeaderEncoding::Ascii),
        _ => None,
    },
    |encoding| match encoding {
        HeaderEncoding::Utf8 => "utf-8".to_owned(),
        HeaderEncoding::Ascii => "ascii".to_owned(),
    },
);

const CLIENT_AUTHENTICATION: Syntax<ClientAuthentication> = Syntax::new(
    "basic or post",
    |text| match text {
        "basic" => Some(ClientAuthentication::Basic),
        "post" => Some(ClientAuthentication::Post),
        _ => None,
    },
    |method| match method {
        ClientAuthentication::Basic => "basic".to_owned(),
        ClientAuthentication::Post => "post".to_owned(),
    },
);

key_table! {
    EndpointOptions:
    "basic_password" => basic_password = None, values::PHRASE_OR_OFF;
    "basic_user" => basic_user = None, values::USER_OR_OFF;
    "header_encoding" => header_encoding = HeaderEncoding::Utf8, ENCODING;
    "headers" => headers = Vec::new(), values::HEADERS;
    "oauth_audience" => oauth_audience = None, values::WORDS_OR_OFF;
    "oauth_client_auth" => oauth_client_auth = ClientAuthentication::Basic, CLIENT_AUTHENTICATION;
    "oauth_resource" => oauth_resource = None, values::WORDS_OR_OFF;
}

impl EndpointOptions {
    pub(crate) const TABLE: &[Key<Self>] = TABLE;
}
