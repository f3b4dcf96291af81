//! Request and reply between two processes, one at a time: through Flotilla, directly, and through NATS, in turns.

use std::process::Command;
use std::time::Duration;

use anyhow::{Result, anyhow};
use bytes::Bytes;
use flotilla_benches::report::{Figure, Judged, Report};
use flotilla_benches::scenarios::Context;
use flotilla_benches::server::Server;
use flotilla_harness::cluster::Cluster;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_services::{
    BoxError, Broker, ClientConfig, Config, Context as ServiceContext, Message, Service,
    ServiceType, async_trait,
};
use tokio::time::{Instant, sleep, timeout};

use crate::arguments::{ResponderArgs, ServiceCallsArgs};
use crate::nats::JetStream;
use crate::nats::requests::{self, ResponderPorts};

const SERVICE: &str = "echo";
const PAYLOAD: Bytes = Bytes::from_static(&[7; 128]);
const TIMEOUT: Duration = Duration::from_secs(60);
/// Time between a reply and the next request, in the runs with a pause.
const THINK_TIME: Duration = Duration::from_millis(2);

pub(crate) async fn run(context: &Context, args: &ServiceCallsArgs) -> Result<Report> {
    let (turns, count) = (
        context.common.or(args.turns, 7, 2),
        context.common.or(None, 1_000, 200),
    );
    let mut report = context.begin("service-calls").await?;
    let cluster = Cluster::start(3).await;
    let directory = context.scratch.fresh("service-calls")?;
    let nats = JetStream::start(directory.path()).await?;
    let ([mut stored, mut plain], ports) = nats.prepare_requests().await?;
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["responder", "--bootstrap", &cluster.bootstrap().join(",")]);
    command.args([
        format!("--requests-port={}", ports.requests),
        format!("--replies-port={}", ports.replies),
    ]);
    let _responder = Server::start(command, directory.path())?;

    let caller = Broker::new(config(cluster.bootstrap()))?;
    let request = Message::new(ServiceType::parse(SERVICE)?, SERVICE, PAYLOAD);
    until("the responder runs", TIMEOUT, async || {
        caller.call_direct(request.clone()).await.ok()
    })
    .await;
    for (name, pause) in [
        ("service_calls", Duration::ZERO),
        ("service_calls.paused", THINK_TIME),
    ] {
        let mut medians: [Vec<f64>; 4] = Default::default();
        // The first turn warms up.
        for turn in 0..=turns {
            let readings = [
                median_ms(count, pause, async || {
                    Ok(caller.call(request.clone()).await.map(drop)?)
                })
                .await?,
                median_ms(count, pause, async || stored.call(PAYLOAD).await).await?,
                median_ms(count, pause, async || {
                    Ok(caller.call_direct(request.clone()).await.map(drop)?)
                })
                .await?,
                median_ms(count, pause, async || plain.call(PAYLOAD).await).await?,
            ];
            phase(format_args!("{name}: turn {turn}: {readings:.3?} ms"));
            for (all, reading) in medians.iter_mut().zip(readings).filter(|_| turn > 0) {
                all.push(reading);
            }
        }
        report.figures.extend(figures(name, medians));
    }
    report.notes.push(format!(
        "{count} requests of {} bytes per turn, one at a time. \"paused\" waits {} ms after each reply, so that all threads sleep. \
         Flotilla syncs the request on a majority before it is handled, and the reply while the caller receives it. \
         JetStream replicates both without a sync, and its consumers have one replica and no acknowledgements",
        PAYLOAD.len(),
        THINK_TIME.as_millis()
    ));
    Ok(report)
}

fn figures(name: &str, [ours, jetstream, direct, core]: [Vec<f64>; 4]) -> [Figure; 5] {
    let ratios = ours
        .iter()
        .zip(&jetstream)
        .map(|(ours, theirs)| ours / theirs)
        .collect();
    [
        Figure::new(format!("{name}.cluster.p50"), "ms", ours).judged(Judged::Median, 3.0, 1.0),
        Figure::new(format!("{name}.jetstream.p50"), "ms", jetstream),
        Figure::new(format!("{name}.cluster_to_jetstream"), "x", ratios),
        Figure::new(format!("{name}.direct.p50"), "ms", direct).judged(Judged::Median, 0.5, 0.2),
        Figure::new(format!("{name}.nats_without_streams.p50"), "ms", core),
    ]
}

async fn median_ms(
    count: usize,
    pause: Duration,
    mut call: impl AsyncFnMut() -> Result<()>,
) -> Result<f64> {
    let mut durations = Vec::new();
    for _ in 0..count {
        if !pause.is_zero() {
            // The pause is what this run measures.
            sleep(pause).await;
        }
        let began = Instant::now();
        timeout(TIMEOUT, call()).await??;
        durations.push(began.elapsed());
    }
    durations.sort();
    Ok(durations[count / 2].as_secs_f64() * 1_000.0)
}

fn config(bootstrap: Vec<String>) -> Config {
    let mut config = Config::default();
    config.cluster = Some(ClientConfig::new(bootstrap));
    (config.server.grpc_port, config.server.accepts_direct_calls) = (Some(0), true);
    config
}

struct Echo;

#[async_trait]
impl Service for Echo {
    fn service_type(&self) -> &str {
        SERVICE
    }

    async fn start(&self, context: &ServiceContext) -> Result<(), BoxError> {
        context.handle(SERVICE, |request: Message| async { Ok(request.payload) });
        Ok(())
    }
}

/// Responds to the requests of all systems until the process is killed.
#[tokio::main]
pub(crate) async fn respond(args: &ResponderArgs) -> Result<()> {
    let ports = ResponderPorts {
        requests: args.requests_port,
        replies: args.replies_port,
    };
    let responding = requests::respond(ports).await?;
    let broker = Broker::new(config(args.bootstrap.clone()))?;
    broker.register_service(Echo)?;
    broker.start().await?;
    tokio::spawn(responding)
        .await?
        .map_err(|error| anyhow!("cannot answer over NATS: {error}"))
}
