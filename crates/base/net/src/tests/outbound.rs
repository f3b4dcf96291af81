//! Requests to addresses that users configure reach public addresses only, unless others are allowed.
//!
//! The names are resolved by the test, and the URLs that must not be reached are only checked: nothing is dialled.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use crate::{
    AllowedNetworks, FoundAddresses, HostLookup, OutboundClient, OutboundError, OutboundRequest,
};

const PUBLIC: &str = "93.184.215.14";

/// Names of the test. Each look-up takes the next result, and the last one stays.
#[derive(Default)]
struct Names {
    results: BTreeMap<&'static str, Vec<&'static [&'static str]>>,
    looked_up: Mutex<BTreeMap<String, usize>>,
}

impl HostLookup for Names {
    fn look_up(&self, host: &str) -> FoundAddresses {
        let mut looked_up = self.looked_up.lock().unwrap();
        let count = looked_up.entry(host.to_owned()).or_default();
        let results = self.results.get(host.trim_end_matches('.'));
        let result = results.map(|results| results[(*count).min(results.len() - 1)]);
        *count += 1;
        let found = result
            .map(|addresses| addresses.iter().map(|text| text.parse().unwrap()).collect())
            .ok_or_else(|| io::Error::other("no such name"));
        Box::pin(async move { found })
    }
}

fn client(allowed: AllowedNetworks, names: Names) -> OutboundClient {
    OutboundClient::with_lookup(allowed, Arc::new(names)).unwrap()
}

/// Addresses that are not public.
const RESERVED_V4: [[u8; 4]; 20] = [
    [0, 0, 0, 0],
    [10, 0, 0, 1],
    [10, 255, 255, 255],
    [100, 64, 0, 1],
    [100, 100, 100, 200],
    [127, 0, 0, 1],
    [127, 127, 127, 127],
    [168, 63, 129, 16],
    [169, 254, 169, 254],
    [169, 254, 170, 2],
    [172, 16, 0, 1],
    [172, 31, 255, 255],
    [192, 0, 0, 192],
    [192, 168, 0, 1],
    [192, 168, 255, 255],
    [198, 18, 0, 1],
    [203, 0, 113, 7],
    [224, 0, 0, 1],
    [240, 0, 0, 1],
    [255, 255, 255, 255],
];

/// The ways to write an IPv4 address, and those to write it into one of IPv6.
fn spellings([a, b, c, d]: [u8; 4]) -> Vec<String> {
    let number = u32::from(Ipv4Addr::new(a, b, c, d));
    let (high, low) = (number >> 16, number & 0xffff);
    vec![
        format!("{a}.{b}.{c}.{d}"),
        format!("{a}.{b}.{c}.{d}."),
        format!("{number}"),
        format!("{number:#x}"),
        format!("0{number:o}"),
        format!("0{a:o}.0{b:o}.0{c:o}.0{d:o}"),
        format!("{a:#x}.{b:#x}.{c:#x}.{d:#x}"),
        format!("{a}.{b}.{low}"),
        format!("{a}.{}", number & 0xff_ffff),
        format!("[::ffff:{a}.{b}.{c}.{d}]"),
        format!("[::ffff:{high:x}:{low:x}]"),
        format!("[::{a}.{b}.{c}.{d}]"),
        format!("[64:ff9b::{high:x}:{low:x}]"),
        format!("[64:ff9b:1::{high:x}:{low:x}]"),
        format!("[2002:{high:x}:{low:x}::1]"),
    ]
}

const OTHERS: &[&str] = &[
    // IPv6.
    "http://[::]/",
    "http://[::1]/",
    "http://[0:0:0:0:0:0:0:1]:8080/",
    "http://[fe80::1]/",
    "http://[fe80::1%25eth0]/",
    "http://[fec0::1]/",
    "http://[fc00::1]/",
    "http://[fd00:ec2::254]/latest/meta-data/",
    "http://[fd20:ce::254]/",
    "http://[ff02::1]/",
    "http://[100::1]/",
    "http://[2001::1]/",
    "http://[2001:db8::1]/",
    "http://[3fff::1]/",
    "http://[5f00::1]/",
    // Characters that become others.
    "http://%31%32%37.0.0.1/",
    "http://127\u{3002}0\u{3002}0\u{3002}1/",
    "http://\u{ff11}\u{ff12}\u{ff17}.0.0.1/",
    "http://\u{2460}\u{2461}\u{2466}.0.0.1/",
    "http:\\\\127.0.0.1\\",
    "http:127.0.0.1",
    "http:/127.0.0.1/",
    "http:///127.0.0.1/",
    "http://127.0.0.1\t/",
    " http://127.0.0.1/ ",
    "HTTP://127.0.0.1/",
    // User names that look like hosts.
    "http://example.com@127.0.0.1/",
    "http://example.com:80@127.0.0.1/",
    "http://example.com%2f@127.0.0.1/",
    "http://user@example.com/",
    "http://user:secret@example.com/",
    "http://:secret@example.com/",
    "http://127.0.0.1#@example.com/",
    "http://127.0.0.1?@example.com/",
    "http://127.0.0.1/@example.com/",
    "http://127.0.0.1\\@example.com/",
    // Other protocols.
    "ftp://example.com/",
    "file:///etc/passwd",
    "gopher://example.com:6379/_FLUSHALL",
    "ws://example.com/",
    "unix:/var/run/docker.sock",
    "data:text/plain,hello",
    "javascript:alert(1)",
    "example.com/hook",
    "//example.com/hook",
    "http://",
    "",
    "http://example.com:0/",
    "http://example.com:22/",
    "http://example.com:25/",
    "http://example.com:53/",
    "https://example.com:110/",
    "http://example.com:389/",
    "https://example.com:587/",
    "http://example.com:2049/",
    "http://example.com:6000/",
    "http://example.com:6667/",
    "http://example.com:65536/",
    // Names of private addresses.
    "http://localhost/",
    "http://LOCALHOST:8080/",
    "http://localhost./",
    "http://metadata.google.internal/computeMetadata/v1/",
    "http://127.0.0.1.nip.example/",
    "http://private.example/",
    "https://private6.example/",
    "http://mapped.example/",
    "http://all-private.example/",
    "http://no-address.example/",
    "http://unknown.example/",
];

fn names() -> Names {
    let results: [(&str, &[&str]); 9] = [
        ("example.com", &[PUBLIC]),
        ("localhost", &["127.0.0.1", "::1"]),
        ("metadata.google.internal", &["169.254.169.254"]),
        ("127.0.0.1.nip.example", &["127.0.0.1"]),
        ("private.example", &["10.0.0.7"]),
        ("private6.example", &["fd00::7"]),
        ("mapped.example", &["::ffff:192.168.0.7"]),
        (
            "all-private.example",
            &["10.0.0.7", "169.254.169.254", "::1"],
        ),
        ("no-address.example", &[]),
    ];
    Names {
        results: results.map(|(name, result)| (name, vec![result])).into(),
        ..Names::default()
    }
}

#[tokio::test]
async fn only_public_addresses_are_reached_by_default() {
    let client = client(AllowedNetworks::default(), names());
    let spelled = RESERVED_V4.into_iter().flat_map(spellings);
    let mut urls: Vec<_> = spelled.map(|host| format!("http://{host}/hook")).collect();
    urls.extend(OTHERS.iter().map(|url| (*url).to_owned()));
    let mut passed = Vec::new();
    for url in &urls {
        if let Ok(addresses) = client.permitted_addresses(url).await {
            passed.push((url, addresses));
        }
    }
    println!(
        "{} of {} URLs were refused",
        urls.len() - passed.len(),
        urls.len()
    );
    assert!(urls.len() >= 200 && passed.is_empty(), "{passed:?}");

    let public = client.permitted_addresses("https://example.com/hook").await;
    assert_eq!(public, Ok(vec![PUBLIC.parse().unwrap()]));
    for literal in ["http://1.1.1.1/", "http://[2606:4700::1111]:8443/"] {
        assert!(
            client.permitted_addresses(literal).await.is_ok(),
            "{literal}"
        );
    }
}

#[tokio::test]
async fn only_the_public_addresses_of_a_lookup_are_used() {
    let mixed: &[&str] = &[
        "10.0.0.7",
        PUBLIC,
        "::1",
        "2606:4700::1111",
        "::ffff:127.0.0.1",
    ];
    let names = Names {
        results: [("mixed.example", vec![mixed])].into(),
        ..Names::default()
    };
    let client = client(AllowedNetworks::default(), names);
    let found = client.permitted_addresses("http://mixed.example/").await;
    let public: [IpAddr; 2] = [PUBLIC, "2606:4700::1111"].map(|text| text.parse().unwrap());
    assert_eq!(found.unwrap(), public);
}

/// A name that was public when it was checked cannot be private when it is used: every look-up is checked.
#[tokio::test]
async fn addresses_of_a_host_are_checked_at_every_lookup() {
    let changing: Vec<&[&str]> = vec![&[PUBLIC], &["127.0.0.1"], &[PUBLIC], &["169.254.169.254"]];
    let names = Names {
        results: [("changing.example", changing)].into(),
        ..Names::default()
    };
    let client = client(AllowedNetworks::default(), names);
    for is_public in [true, false, true, false, false] {
        let found = client.permitted_addresses("http://changing.example/").await;
        assert_eq!(found.is_ok(), is_public, "{found:?}");
    }
}

#[tokio::test]
async fn a_refusal_names_the_setting_that_allows_the_address() {
    let by_default = client(AllowedNetworks::default(), names());
    let refused = by_default
        .permitted_addresses("http://private.example/")
        .await;
    let address = IpAddr::from([10, 0, 0, 7]);
    let host = "private.example".to_owned();
    assert_eq!(refused, Err(OutboundError::Refused { host, address }));
    let message = refused.unwrap_err().to_string();
    assert!(message.contains("outbound.allowed_networks"), "{message}");

    let allowed = AllowedNetworks::parse("10.0.0.0/8,::1").unwrap();
    let client = client(allowed, names());
    for (url, expected) in [
        ("http://private.example/", vec![address]),
        ("http://localhost/", vec![Ipv6Addr::LOCALHOST.into()]),
    ] {
        assert_eq!(client.permitted_addresses(url).await, Ok(expected));
    }
}

/// The target of a redirect would be an address that was never checked.
#[tokio::test]
async fn redirects_are_not_followed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let requests = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&requests);
    let server = tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            let mut stream = BufReader::new(stream);
            let mut line = String::new();
            while stream.read_line(&mut line).await.unwrap() > 2 {
                line.clear();
            }
            let count = counted.fetch_add(1, Ordering::Relaxed);
            let status = [301, 302, 303, 307, 308][count % 5];
            let result = format!(
                "HTTP/1.1 {status} Elsewhere\r\nlocation: http://{address}/other\r\ncontent-length: 0\r\n\
                 connection: close\r\n\r\n"
            );
            stream.get_mut().write_all(result.as_bytes()).await.unwrap();
        }
    });
    let client = client(AllowedNetworks::loopback(), Names::default());
    for (count, status) in [301, 302, 303, 307, 308].into_iter().enumerate() {
        let request = OutboundRequest {
            url: format!("http://{address}/hook"),
            headers: Vec::new(),
            body: bytes::Bytes::new(),
            time_limit: Duration::from_secs(10),
        };
        assert_eq!(client.post(request).await.unwrap().status, status);
        assert_eq!(requests.load(Ordering::Relaxed), count + 1);
    }
    server.abort();
}
