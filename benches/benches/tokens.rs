//! Verifying access tokens that are signed with ES384.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use criterion::{BatchSize, Criterion, criterion_group, criterion_main};
use flotilla_harness::cluster::Certificates;
use flotilla_harness::issuer::Issuer;
use flotilla_identity::{IssuerConfig, Issuers};
use flotilla_types::Timestamp;
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

/// The audience of the tokens that [`Issuer`] signs.
const AUDIENCE: &str = "kbroker-inbox";

fn verify(criterion: &mut Criterion) {
    let runtime = Runtime::new().expect("a runtime can be started");
    let _entered = runtime.enter();
    let directory = tempfile::tempdir().expect("a directory for the certificates");
    let certificates = runtime.block_on(Certificates::make(directory.path(), 1, &[]));
    let issuer = runtime.block_on(Issuer::start(&certificates));
    let config = IssuerConfig {
        extra_roots_pem: std::fs::read(certificates.authority()).expect("it was just written"),
        ..IssuerConfig::new(issuer.address(), &[AUDIENCE])
    };
    let stop = CancellationToken::new();
    let issuers = Issuers::start(vec![config], Arc::new(now), &stop).expect("the issuer is valid");
    let verify = |token: &str| {
        let verified = runtime.block_on(issuers.verify(token));
        verified.expect("the token is valid")
    };
    // Each signature is random, so no token is in the cache when it is first used.
    let new_token = || issuer.token("orders", "publish");

    let mut group = criterion.benchmark_group("token/verify");
    group.bench_function("first use", |bencher| {
        bencher.iter_batched(new_token, |token| verify(&token), BatchSize::SmallInput);
    });
    let token = new_token();
    group.bench_function("cached", |bencher| bencher.iter(|| verify(&token)));
    group.finish();
}

#[expect(
    clippy::disallowed_methods,
    reason = "the issuer uses the clock of the machine"
)]
fn now() -> Timestamp {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH);
    Timestamp::from_millis(elapsed.unwrap_or(Duration::ZERO).as_millis() as i64)
}

criterion_group!(benches, verify);
criterion_main!(benches);
