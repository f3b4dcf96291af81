//! Certificates and keys as OpenSSL makes them.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_net::{AllowedNetworks, ClientIdentity, FoundAddresses, HostLookup, OutboundClient};
use flotilla_postgres::TlsMode::{self, Prefer, Require, VerifyCa, VerifyFull};
use flotilla_postgres::{Session, Source};

/// `sign NAME COMMON_NAME ISSUER [OPTION]...` makes a certificate of version 1, unless the options add extensions.
const MAKE_FILES: &str = r#"
    key="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    sign() {
        name=$1 common=$2 issuer=$3; shift 3
        openssl req -new $key -keyout $name.key -subj /CN=$common |
            openssl x509 -req -days 2 -CA $issuer.crt -CAkey $issuer.key -set_serial 7 -out $name.crt "$@"
    }
    openssl req -x509 $key -days 2 -keyout root.key -out root.crt -subj /CN=root.test
    openssl req -x509 $key -days 2 -keyout twin.key -out twin.crt -subj /CN=root.test
    openssl req -x509 $key -days 2 -keyout old.key -out old.crt -subj /CN=db.test -sha1
    openssl req -x509 -newkey rsa-pss -nodes -days 2 -keyout pss.key -out pss.crt -subj /CN=db.test
    echo basicConstraints=critical,CA:true >authority.ext
    printf 'basicConstraints=critical,CA:true\nnameConstraints=permitted;DNS:other.test\n' >limited.ext
    echo subjectAltName=DNS:other.test >named.ext
    echo extendedKeyUsage=clientAuth >clients.ext
    sign middle middle root -extfile authority.ext
    sign limited limited root -extfile limited.ext
    sign chained db.test middle && cat middle.crt >>chained.crt
    sign beyond db.test limited && cat limited.crt >>beyond.crt
    sign client postgres root
    sign forged db.test client && cat client.crt >>forged.crt
    sign named db.test root -extfile named.ext
    sign misused db.test root -extfile clients.ext
    sign salted db.test pss -sigopt rsa_pss_saltlen:digest
    sign expired db.test root -days -1
    openssl x509 -in client.crt -outform DER -out client.der
    openssl pkcs8 -topk8 -in client.key -outform DER -nocrypt -out plain.pk8
    openssl pkcs8 -topk8 -in client.key -outform DER -v2 aes-256-cbc -passout pass:secret -out sealed.pk8
    openssl pkcs8 -topk8 -in client.key -v2 des3 -passout pass:secret -out sealed.pem
"#;

/// The name of the host, the mode, the trusted certificate, and a part of the error or nothing.
type Attempt = (&'static str, TlsMode, &'static str, &'static str);

/// The certificates of the server.
const SERVERS: [(&str, &[Attempt]); 10] = [
    (
        "root",
        &[
            ("root.test", VerifyFull, "root", ""),
            ("db.test", VerifyCa, "root", ""),
            ("db.test", VerifyFull, "root", "NotValidForName"),
            ("root.test", Require, "twin", "UnknownIssuer"),
        ],
    ),
    (
        "chained",
        &[
            ("db.test", VerifyFull, "root", ""),
            ("db.test", Prefer, "twin", ""),
            ("db.test", VerifyCa, "twin", "UnknownIssuer"),
        ],
    ),
    (
        "named",
        &[
            ("other.test", VerifyFull, "root", ""),
            ("db.test", VerifyFull, "root", "not valid for name"),
        ],
    ),
    ("forged", &[("db.test", VerifyCa, "root", "UnknownIssuer")]),
    (
        "beyond",
        &[("db.test", VerifyFull, "root", "UnknownIssuer")],
    ),
    (
        "misused",
        &[("db.test", VerifyCa, "root", "InvalidPurpose")],
    ),
    ("expired", &[("db.test", VerifyCa, "root", "Expired")]),
    ("old", &[("db.test", VerifyFull, "old", "")]),
    (
        "pss",
        &[
            ("db.test", VerifyFull, "pss", ""),
            ("db.test", VerifyFull, "old", "database.sslrootcert"),
        ],
    ),
    ("salted", &[("db.test", VerifyFull, "pss", "")]),
];

struct Loopback;

impl HostLookup for Loopback {
    fn look_up(&self, _: &str) -> FoundAddresses {
        Box::pin(async { Ok(vec![Ipv4Addr::LOCALHOST.into()]) })
    }
}

/// Goal: the certificates and keys that libpq accepts are accepted, and those that it refuses are refused.
#[tokio::test(flavor = "multi_thread")]
async fn certificates_are_verified_as_libpq_does() {
    let directory = tempfile::tempdir().unwrap();
    let files = directory.path();
    let mut shell = Command::new("sh");
    let made = shell
        .args(["-ec", MAKE_FILES])
        .current_dir(files)
        .output()
        .unwrap();
    assert!(
        made.status.success(),
        "{}",
        String::from_utf8_lossy(&made.stderr)
    );
    let mut postgres = Postgres::start().await;

    phase("certificates of the server");
    for (server, attempts) in SERVERS {
        // Versions 1.2 and 1.3 sign the handshake differently.
        let version = if server == "chained" {
            "TLSv1.2"
        } else {
            "TLSv1.3"
        };
        serve(&mut postgres, files, server, version).await;
        for (name, mode, root, refusal) in attempts {
            let mut source = source(&postgres, name, *mode);
            source.tls.authorities = Some(files.join(format!("{root}.crt")));
            let expected = if refusal.is_empty() {
                "encrypted"
            } else {
                refusal
            };
            let found = outcome(&source).await;
            assert!(
                found.contains(expected),
                "{server} as {name}, {mode:?}: {found}"
            );
        }
    }
    check_clients(&mut postgres, files).await;
}

async fn check_clients(postgres: &mut Postgres, files: &Path) {
    phase("certificates of the client, and rules that refuse TLS");
    let rules = "host postgres bound 127.0.0.1/32 scram-sha-256\nhost postgres plain 127.0.0.1/32 password\n\
        hostssl postgres all 127.0.0.1/32 cert\nhostnossl template1 all 127.0.0.1/32 trust\n";
    let roles =
        "CREATE ROLE bound LOGIN PASSWORD 'secret'; CREATE ROLE plain LOGIN PASSWORD 'secret'";
    postgres.session().await.execute(roles).await.unwrap();
    postgres.write_file("pg_hba.conf", rules.as_bytes());
    serve(postgres, files, "root", "TLSv1.3").await;
    for (certificate, key, password, expected) in [
        ("client.crt", "client.key", None, "encrypted"),
        ("client.der", "plain.pk8", None, "encrypted"),
        ("client.crt", "sealed.pk8", Some("secret"), "encrypted"),
        ("client.crt", "sealed.pem", Some("secret"), "encrypted"),
        (
            "client.crt",
            "sealed.pem",
            Some("wrong"),
            "does not decrypt",
        ),
        ("client.crt", "sealed.pk8", None, "set database.sslpassword"),
        ("client.crt", "root.key", None, "does not match"),
    ] {
        let mut source = source(postgres, "db.test", Require);
        source.tls.identity = Some(ClientIdentity {
            certificate: files.join(certificate),
            key: files.join(key),
            password: password.map(str::to_owned),
        });
        let found = outcome(&source).await;
        assert!(found.contains(expected), "{key}: {found}");
    }
    for (user, mode, expected) in [
        ("bound", Prefer, "encrypted"),
        ("bound", TlsMode::Disable, "has no TLS"),
        ("plain", Require, "does not ask for scram"),
    ] {
        let mut source = source(postgres, "db.test", mode);
        (source.user, source.password) = (user.to_owned(), Some("secret".to_owned()));
        source.tls.needs_channel_binding = true;
        let found = outcome(&source).await;
        assert!(found.contains(expected), "{user}, {mode:?}: {found}");
    }
    for (mode, expected) in [(Prefer, "plain"), (Require, "pg_hba.conf")] {
        let mut source = source(postgres, "db.test", mode);
        source.database = "template1".to_owned();
        let found = outcome(&source).await;
        assert!(found.contains(expected), "{mode:?}: {found}");
    }
}

async fn serve(postgres: &mut Postgres, files: &Path, server: &str, version: &str) {
    for (from, to) in [
        (format!("{server}.crt"), "server.crt"),
        (format!("{server}.key"), "server.key"),
        ("root.crt".to_owned(), "clients.crt"),
    ] {
        postgres.write_file(to, &fs::read(files.join(from)).unwrap());
    }
    let version = format!("ssl_max_protocol_version={version}");
    postgres
        .restart_with(&["ssl=on", "ssl_ca_file=clients.crt", &version])
        .await;
}

fn source(postgres: &Postgres, name: &str, mode: TlsMode) -> Source {
    let mut source = postgres.source("postgres");
    source.outbound =
        OutboundClient::with_lookup(AllowedNetworks::loopback(), Arc::new(Loopback)).unwrap();
    (source.hosts[0].name, source.tls.mode) = (name.to_owned(), mode);
    source
}

/// `encrypted`, `plain`, or the error.
async fn outcome(source: &Source) -> String {
    let query = "SELECT CASE WHEN ssl THEN 'encrypted' ELSE 'plain' END FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
    match Session::connect(source).await {
        Ok(session) => session.value(query).await.unwrap().unwrap(),
        Err(error) => error.to_string().replace("encrypted", "sealed"),
    }
}
