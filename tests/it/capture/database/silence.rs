//! Connections that go silent, servers that are busy, and the choice of a server.

use std::time::Duration;

use flotilla_harness::postgres::Postgres;
use flotilla_net::{AllowedNetworks, OutboundClient, OutboundError};
use flotilla_postgres::{
    Host, Lsn, PostgresError, Replication, ServerPin, Session, Source, StartReplication, Target,
    create_slot,
};
use tokio::net::TcpListener;

use super::relay::Relay;

fn host(port: u16) -> Host {
    let name = "127.0.0.1".to_owned();
    Host { name, port }
}

fn impatient(postgres: &Postgres, port: u16) -> Source {
    Source {
        hosts: vec![host(port)],
        quiet_timeout: Duration::from_secs(1),
        ..postgres.source("postgres")
    }
}

async fn start_with_slot() -> Postgres {
    let postgres = Postgres::start().await;
    let session = postgres.session().await;
    for statement in [
        "CREATE PUBLICATION everything FOR ALL TABLES",
        "SELECT pg_create_logical_replication_slot('changes', 'pgoutput')",
    ] {
        session.execute(statement).await.unwrap();
    }
    postgres
}

/// Goal: each kind of wait ends if its connection is silent, and a silent host is passed over.
#[tokio::test(flavor = "multi_thread")]
async fn silent_connections_fail() {
    let postgres = start_with_slot().await;
    tokio::join!(
        Box::pin(silent_waits_fail(&postgres)),
        Box::pin(hosts_are_chosen(&postgres)),
    );
}

async fn stream(source: &Source) -> Replication {
    let start = StartReplication {
        slot: "changes",
        publication: "everything",
        start: Lsn::default(),
        messages: true,
    };
    Replication::start(source, start).await.unwrap()
}

async fn failure_of(mut stream: Replication) -> PostgresError {
    loop {
        if let Err(error) = stream.next().await {
            return error;
        }
    }
}

async fn silent_waits_fail(postgres: &Postgres) {
    let relay = Relay::to(postgres.port()).await;
    let source = impatient(postgres, relay.port);
    let querying = Session::connect(&source).await.unwrap();
    let copying = Session::connect(&source).await.unwrap();
    let endless = "COPY (SELECT generate_series(1, 1e12::bigint), repeat('x', 10000)) TO STDOUT";
    let mut rows = copying.copy(endless).await.unwrap();
    let streaming = stream(&source).await;
    relay.switch_to(postgres.port());
    let copy = async {
        loop {
            if let Err(error) = rows.next().await {
                return error;
            }
        }
    };
    let (query, copy, stream) =
        tokio::join!(querying.execute("SELECT 1"), copy, failure_of(streaming));
    for error in [query.unwrap_err(), copy, stream] {
        assert!(matches!(error, PostgresError::Silent { .. }), "{error}");
    }
    assert!(querying.is_closed());
}

/// Goal: no wait ends because the server is busy or has nothing to send.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "depends on timing: `make capture-databases`"]
async fn long_waits_succeed() {
    let postgres = &start_with_slot().await;
    let role = "CREATE ROLE hurried LOGIN REPLICATION; ALTER ROLE hurried SET statement_timeout = '1s'; \
                ALTER ROLE hurried SET lock_timeout = '100ms'; ALTER ROLE hurried SET idle_session_timeout = '1s'";
    postgres.session().await.execute(role).await.unwrap();
    let source = Source {
        user: "hurried".to_owned(),
        ..impatient(postgres, postgres.port())
    };
    let (writer, idle) =
        tokio::try_join!(Session::connect(&source), Session::connect(&source)).unwrap();
    let idle_stream = stream(&source).await;
    writer
        .execute("BEGIN; SELECT pg_current_xact_id()")
        .await
        .unwrap();
    let waits = async {
        let long_query = writer.execute("SELECT pg_sleep(2); COMMIT");
        tokio::try_join!(long_query, create_slot(&source, &idle, "late")).unwrap();
    };
    tokio::select! {
        () = waits => {}
        error = failure_of(idle_stream) => panic!("{error}"),
    }
}

async fn hosts_are_chosen(postgres: &Postgres) {
    let silent = Relay::to(0).await;
    let mut source = Source {
        hosts: vec![host(silent.port), host(postgres.port())],
        target: Target::Primary,
        pin: Some(ServerPin::default()),
        ..postgres.source("postgres")
    };
    for _ in 0..2 {
        let session = Session::connect(&source).await.unwrap();
        assert_eq!(session.server().host().port, postgres.port());
    }

    // A host that accepts connections and responds neither to the login nor to the request for TLS.
    source.pin = None;
    for mode in [source.tls.mode, flotilla_postgres::TlsMode::Require] {
        let mut source = source.on_host(&host(silent.port));
        (source.tls.mode, source.connect_limit) = (mode, Duration::from_millis(100));
        let error = Session::connect(&source).await.err().unwrap();
        assert!(error.is_transient(), "{error}");
    }

    (source.hosts, source.target) = (vec![host(postgres.port())], Target::Standby);
    let error = Session::connect(&source).await.err().unwrap();
    assert!(error.to_string().contains("is a primary"), "{error}");

    // One host outside of the allowed networks is enough.
    let outside = TcpListener::bind("127.0.0.2:0").await.unwrap();
    source.target = Target::Primary;
    source.outbound = OutboundClient::new(AllowedNetworks::parse("127.0.0.1/32").unwrap()).unwrap();
    source.hosts.push(Host {
        name: "127.0.0.2".to_owned(),
        port: outside.local_addr().unwrap().port(),
    });
    let error = Session::connect(&source).await.err().unwrap();
    assert!(
        matches!(
            error,
            PostgresError::Unreachable(OutboundError::Refused { .. })
        ),
        "{error}"
    );
}
