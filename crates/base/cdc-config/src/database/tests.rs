use proptest::prelude::*;

use super::keywords;
use crate::{ConnectorSettings, Database, Properties, TargetServer, TlsMode, holds_secret};

/// The properties are separated by semicolons.
fn database(properties: &str) -> Result<Database, String> {
    let text = format!("database.user=app;database.dbname=shop;{properties}");
    let pairs = text.split(';').map(|pair| pair.split_once('=').unwrap());
    let properties: Properties = pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    let parsed =
        ConnectorSettings::parse("shop", &properties).map_err(|error| error.to_string())?;
    assert!(parsed.warnings.is_empty(), "{:?}", parsed.warnings);
    Ok(parsed.settings.database)
}

#[test]
fn hosts_are_read_in_the_forms_of_libpq_and_pgjdbc() {
    use TargetServer::{Any, PreferStandby, Primary, Standby};
    for (properties, hosts, target) in [
        ("database.hostname=a", "a 5432", Any),
        ("database.hostname=::1;database.port=7", "::1 7", Any),
        (
            "database.hostname=a, b;database.port=7",
            "a 7, b 7",
            Primary,
        ),
        (
            "database.hostname=a:1,[::1]:2,c;database.port=7",
            "a 1, ::1 2, c 7",
            Primary,
        ),
        (
            "database.hostname=a,b;database.port=1,2;driver.targetServerType=secondary",
            "a 1, b 2",
            Standby,
        ),
        (
            "database.url=postgres://u:p@a:1,[::1],c:3/db?target_session_attrs=any",
            "a 1, ::1 5432, c 3",
            Any,
        ),
        (
            "database.url=jdbc:postgresql://a,b/db?targetServerType=preferSecondary",
            "a 5432, b 5432",
            PreferStandby,
        ),
        (
            "database.url=postgresql:///db?host=a,b&port=1,2",
            "a 1, b 2",
            Primary,
        ),
        (
            "database.url=host=a,b port = 7 target_session_attrs='read-write'",
            "a 7, b 7",
            Primary,
        ),
    ] {
        let found = database(properties).unwrap();
        let names = found
            .hosts
            .iter()
            .map(|host| format!("{} {}", host.name, host.port));
        assert_eq!(names.collect::<Vec<_>>().join(", "), hosts, "{properties}");
        assert_eq!(found.target, target, "{properties}");
    }
}

#[test]
fn invalid_hosts_are_refused() {
    for (properties, expected) in [
        ("database.hostname=a,,b", "host 2 must have the form"),
        ("database.hostname=a:0,b", "host 1 must have the form"),
        (
            "database.hostname=a,b,c;database.port=1,2",
            "2 ports for 3 hosts",
        ),
        (
            "database.hostname=a,b;database.port=1,x",
            "not a list of numbers",
        ),
        (
            "database.hostname=a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q",
            "has 17 hosts",
        ),
        (
            "database.url=postgres://a:1,b:x/db",
            "the port is not a number",
        ),
        (
            "database.url=postgres://a/db?target_session_attrs=best",
            "`best` is none of",
        ),
    ] {
        let error = database(properties).unwrap_err();
        assert!(error.contains(expected), "{properties}: {error}");
    }
}

#[test]
fn the_authorities_of_the_system_need_the_name_of_the_host() {
    let system = "database.hostname=a;database.sslrootcert=system";
    let found = database(system).unwrap();
    assert_eq!((found.authorities, found.tls), (None, TlsMode::VerifyFull));
    assert!(database(&format!("{system};database.sslmode=require")).is_err());
}

proptest! {
    #[test]
    fn a_password_among_keywords_is_read_and_kept_secret(password in "Z[a '\\\\=:/é]{0,8}Z") {
        let quoted = password.replace('\\', r"\\").replace('\'', r"\'");
        let text = format!("host=a password='{quoted}' port=7");
        prop_assert!(holds_secret("database.url", &text));
        prop_assert_eq!(database(&format!("database.url={text}")).unwrap().password, Some(password));
    }

    #[test]
    fn arbitrary_keywords_cause_no_panic(text in "[a=' \\\\é]{0,12}") {
        let _ = keywords::parse(&text);
    }
}
