//! `/console`: the files of the web console, which `console/` builds. They need no authentication, because they contain no
//! data: the console reads everything through the routes that all clients have.

use std::io::Write;
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{
    ACCEPT, ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY,
    CONTENT_TYPE, ETAG, IF_NONE_MATCH, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, HeaderName, StatusCode, Uri};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{any, get};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;
use uuid::Uuid;

use crate::problem::route_not_found;

/// Path, media type and content. The first file is the response for all other paths, which are pages.
const BUILT: [(&str, &str, &[u8]); 4] = [
    (
        "/console",
        "text/html; charset=utf-8",
        include_bytes!("../../../../console/dist/index.html"),
    ),
    (
        "/console/console.js",
        "text/javascript; charset=utf-8",
        include_bytes!("../../../../console/dist/console.js"),
    ),
    (
        "/console/console.css",
        "text/css; charset=utf-8",
        include_bytes!("../../../../console/dist/console.css"),
    ),
    (
        "/console/icon.svg",
        "image/svg+xml",
        include_bytes!("../../../../console/dist/icon.svg"),
    ),
];

/// No page has a path with more parts. It bounds the size of the response to any other path.
const PAGE_DEPTH_MAX: usize = 16;

/// The settings that the console needs before its user has signed in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsoleConfig {
    pub has_authentication: bool,
    /// Without it, users sign in with a key or a token.
    pub oidc: Option<ConsoleOidc>,
}

/// The OpenID Connect client with which users sign in to the console.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsoleOidc {
    /// A URL.
    pub issuer: String,
    pub client_id: String,
    /// Separated by spaces.
    pub scope: String,
}

struct Console {
    files: Vec<File>,
    policy: String,
}

struct File {
    path: &'static str,
    media_type: &'static str,
    content: Bytes,
    /// The entity tag and the compressed content, from the first request on.
    prepared: OnceLock<(String, Bytes)>,
}

pub(crate) fn routes(config: &ConsoleConfig) -> Router {
    let oidc = config.oidc.as_ref();
    let settings = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "authentication": config.has_authentication,
        "oidc": oidc.map(|oidc| json!({ "issuer": oidc.issuer, "client_id": oidc.client_id, "scope": oidc.scope })),
    });
    let settings = (
        "/console/settings.json",
        "application/json",
        Bytes::from(settings.to_string()),
    );
    let built = BUILT.map(|(path, kind, content)| (path, kind, Bytes::from_static(content)));
    let files = built.into_iter().chain([settings]);
    let files = files.map(|(path, media_type, content)| File {
        path,
        media_type,
        content,
        prepared: OnceLock::new(),
    });
    let console = Console {
        files: files.collect(),
        policy: policy(oidc),
    };
    Router::new()
        .route("/", any(redirect_browsers))
        .route("/console", get(serve))
        .route("/console/", get(serve))
        .route("/console/{*path}", get(serve))
        .with_state(Arc::new(console))
}

/// The console loads nothing from other origins. It calls the issuer only to sign in.
fn policy(oidc: Option<&ConsoleOidc>) -> String {
    let issuer = oidc.and_then(|oidc| {
        let uri: Uri = oidc.issuer.parse().ok()?;
        Some(format!(" {}://{}", uri.scheme()?, uri.authority()?))
    });
    format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'{}; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
        issuer.unwrap_or_default()
    )
}

async fn serve(State(console): State<Arc<Console>>, uri: Uri, request: HeaderMap) -> Response {
    let page;
    let mut assets = console.files.iter().skip(1);
    let file = if let Some(asset) = assets.find(|file| file.path == uri.path()) {
        asset
    } else {
        page = page_at(&console.files[0], uri.path());
        &page
    };
    let (tag, compressed) = file.prepared.get_or_init(|| prepare(&file.content));
    let headers = [
        (CONTENT_TYPE, file.media_type),
        (CONTENT_SECURITY_POLICY, &console.policy),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
        // An upgrade changes the files, but not their names.
        (CACHE_CONTROL, "no-cache"),
        (ETAG, tag),
        (VARY, "Accept-Encoding"),
    ];
    if has(&request, IF_NONE_MATCH, tag) {
        (StatusCode::NOT_MODIFIED, headers).into_response()
    } else if has(&request, ACCEPT_ENCODING, "gzip") {
        (headers, [(CONTENT_ENCODING, "gzip")], compressed.clone()).into_response()
    } else {
        (headers, file.content.clone()).into_response()
    }
}

/// The page with addresses relative to `path`, so that they also hold under the path of a proxy.
fn page_at(page: &File, path: &str) -> File {
    let depth = path.matches('/').skip(1).take(PAGE_DEPTH_MAX).count();
    let relative = format!("\"{}console/", "../".repeat(depth));
    let content = String::from_utf8_lossy(&page.content).replace("\"/console/", &relative);
    File {
        path: page.path,
        media_type: page.media_type,
        content: Bytes::from(content),
        prepared: OnceLock::new(),
    }
}

/// Redirects people who enter the address of a node to the console. For programs, there is no such route.
async fn redirect_browsers(request: Request) -> Response {
    if request.method().is_safe() && has(request.headers(), ACCEPT, "text/html") {
        return Redirect::temporary("console").into_response();
    }
    route_not_found(request).await.into_response()
}

fn has(headers: &HeaderMap, name: HeaderName, part: &str) -> bool {
    let value = headers.get(name).and_then(|value| value.to_str().ok());
    value.is_some_and(|value| value.contains(part))
}

fn prepare(content: &[u8]) -> (String, Bytes) {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    let compressed = encoder.write_all(content).and_then(|()| encoder.finish());
    let compressed = compressed.expect("invariant: writing to memory does not fail");
    let hash = Uuid::new_v5(&Uuid::NAMESPACE_URL, content);
    (format!("W/\"{}\"", hash.simple()), compressed.into())
}
