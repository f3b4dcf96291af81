//! Measures how long a dead instance stays in the lists of all nodes, and checks that live ones survive a killed node.

use std::time::Duration;

use anyhow::{Result, ensure};
use flotilla_client::{
    Client, ClientConfig, NewInstance, NodeId, Routing, ServiceQuery, ServiceRegistry, ServiceType,
};
use flotilla_harness::cluster::Cluster;
use flotilla_harness::phase::phase;
use futures::future::try_join_all;
use tokio::time::{Instant, timeout};

use super::Context;
use crate::arguments::RegistryArgs;
use crate::report::{Figure, Judged, Report};

const TYPES: usize = 20;
const DEATHS: usize = 7;
/// The lease of the instances that die.
const SHORT_LEASE: Duration = Duration::from_secs(2);
/// Twice the default lease of the live instances.
const OBSERVED: Duration = Duration::from_secs(20);
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn run(context: &Context, args: &RegistryArgs) -> Result<Report> {
    let count = context.common.or(args.instances, 1_000, 100);
    let mut report = context.begin("registry").await?;
    let mut cluster = Cluster::start(3).await;
    let registry = cluster.client().await.services();
    let instance = |number: usize| {
        let service = ServiceType::parse(&format!("service-{}", number % TYPES));
        service.map(|service| NewInstance::new(service, "1.0.0").address("10.0.0.7:9000"))
    };
    let instances = (0..count).map(instance).collect::<Result<Vec<_>, _>>()?;
    let _live = try_join_all(instances.into_iter().map(|one| registry.register(one))).await?;
    phase(format_args!("registry: {count} instances are registered"));

    let mut nodes = Vec::new();
    for address in cluster.bootstrap() {
        let routing = Routing::ThroughBootstrap;
        nodes.push(
            Client::connect(ClientConfig {
                routing,
                ..ClientConfig::new([address])
            })
            .await?
            .services(),
        );
    }
    let mut delays = Vec::new();
    for number in 0..DEATHS {
        let dead = instance(number)?.lease_duration(SHORT_LEASE);
        let ends_at = Instant::now() + SHORT_LEASE;
        registry.acquire_lease(&dead, None).await?;
        let watchers = nodes.iter().map(|node| wait_for_count(node, count));
        timeout(TIMEOUT, try_join_all(watchers)).await??;
        ensure!(
            Instant::now() >= ends_at,
            "an instance was removed before its lease had ended"
        );
        delays.push(ends_at.elapsed().as_secs_f64());
    }

    let all = ServiceQuery::default();
    let before = registry.list(&all).await?;
    cluster.node_mut(NodeId::new(1)).kill();
    phase("registry: node 1 is killed");
    let after = registry.watch(&all, &before.etag, OBSERVED).await?;
    ensure!(after == before, "live instances were removed");
    report.figures = vec![
        Figure::new("registry.dead_instance_gone", "s", delays).judged(Judged::Median, 2.0, 0.5),
    ];
    report.notes.push(format!(
        "{count} instances of {TYPES} types; time after the end of a lease until the watchers of all nodes miss the instance. \
         No live instance was removed when a node was killed"
    ));
    Ok(report)
}

async fn wait_for_count(registry: &ServiceRegistry, count: usize) -> Result<()> {
    let mut etag = String::new();
    loop {
        let list = registry
            .watch(&ServiceQuery::default(), &etag, TIMEOUT)
            .await?;
        if list
            .services
            .iter()
            .map(|service| service.instances.len())
            .sum::<usize>()
            == count
        {
            return Ok(());
        }
        etag = list.etag;
    }
}
