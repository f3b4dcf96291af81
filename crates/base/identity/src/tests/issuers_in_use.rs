//! Tokens as issuers that many companies use write them.

use serde_json::json;

use crate::IssuerConfig;
use crate::tests::arrangement::{Arrangement, config_of};
use crate::tests::issuer_server::IssuerServer;
use crate::tests::test_key::P384;
use crate::tests::token_draft::{Draft, SCOPE};

const APPLICATION: &str = "6731de76-14a6-49ae-97bc-6eba6914391e";
const OBJECT: &str = "2f5a1b1c-7c0e-4d5e-9a55-2b1d6f1f0c11";

/// What Entra ID writes for an application that calls on its own behalf, in its version 1.0 or 2.0.
fn entra_token(server: &IssuerServer, version: &str) -> Draft {
    let client = match version {
        "1.0" => "appid",
        _ => "azp",
    };
    Draft::new(&server.issuer(), &P384)
        .header("typ", "JWT")
        .without_claim("client_id")
        .without_claim("scope")
        .without_claim("jti")
        .claim("ver", version)
        .claim(client, APPLICATION)
        .claim("sub", OBJECT)
        .claim("oid", OBJECT)
        .claim("roles", json!([SCOPE, "other"]))
        .claim("uti", "q2Wqz3Y0vU-1")
}

#[tokio::test]
async fn an_application_of_entra_id_is_known_by_its_id_and_has_its_roles() {
    let server = IssuerServer::start(&[&P384]).await;
    let arrangement = Arrangement::start(vec![config_of(&server)]);
    for version in ["1.0", "2.0"] {
        let token = entra_token(&server, version).sign(&P384);
        let verified = arrangement.verify(&token).await.unwrap();
        assert_eq!(verified.principal, APPLICATION, "{version}");
        assert_eq!(verified.client_id.as_deref(), Some(APPLICATION));
        assert_eq!(verified.subject.as_deref(), Some(OBJECT));
        assert!(verified.has_scope(SCOPE) && verified.has_scope("other"));
    }
}

#[tokio::test]
async fn a_user_of_entra_id_has_scopes_and_no_roles() {
    let server = IssuerServer::start(&[&P384]).await;
    let arrangement = Arrangement::start(vec![config_of(&server)]);
    let token = entra_token(&server, "1.0").claim("scp", "read write");
    let verified = arrangement.verify(&token.sign(&P384)).await.unwrap();
    assert_eq!(verified.principal, OBJECT);
    let scopes: Vec<_> = verified.scopes.iter().map(String::as_str).collect();
    assert_eq!(scopes, ["read", "write"]);
}

#[tokio::test]
async fn malformed_roles_do_not_invalidate_a_token() {
    let server = IssuerServer::start(&[&P384]).await;
    let arrangement = Arrangement::start(vec![config_of(&server)]);
    let token = Draft::new(&server.issuer(), &P384)
        .without_claim("scope")
        .claim("roles", json!([{ "id": 7 }]));
    let verified = arrangement.verify(&token.sign(&P384)).await.unwrap();
    assert_eq!(verified.scopes.len(), 0);
}

/// Logto names an API by a URL, and writes that into its tokens.
#[tokio::test]
async fn an_audience_can_be_a_url() {
    const API: &str = "https://broker.example/api";
    let server = IssuerServer::start(&[&P384]).await;
    let config = IssuerConfig {
        audiences: vec![API.to_owned()],
        ..config_of(&server)
    };
    let arrangement = Arrangement::start(vec![config]);
    let draft = Draft::new(&server.issuer(), &P384);
    let refused = arrangement.verify(&draft.sign(&P384)).await.unwrap_err();
    assert!(refused.to_string().contains(API), "{refused}");
    let token = draft.claim("aud", API).sign(&P384);
    assert!(arrangement.verify(&token).await.unwrap().has_scope(SCOPE));
}
