//! **alerts.** A real Prometheus watches a cluster under load. No alert may fire while there is no fault, and each critical one
//! must fire within two minutes of its cause. The faults of `chaos run` end before that.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use flotilla_client::{NewTopic, TopicName};
use flotilla_harness::http::{HttpRequest, ask};
use serde_json::json;
use tokio::time::Instant;

use super::figure_cluster::{FigureCluster, FigureClusterOptions, WHOLE_TIMEOUT};
use super::measured::{Measure, Measured, of_judgement};
use super::prometheus::Prometheus;
use super::{Figure, FigureOptions, ReportProgress};
use crate::workload::Stream;

const STREAM: Stream = Stream {
    topic: "watched",
    partitions: 3,
    period: Duration::from_millis(100),
    batch: 4,
};
const QUIET_SECONDS: u32 = 120;
const ALERT_TIMEOUT: Duration = Duration::from_secs(120);
const STEP: Duration = Duration::from_secs(1);
const FULL_BYTES_FREE: u64 = 1 << 20;

struct Watch<'a> {
    testbed: &'a mut FigureCluster,
    prometheus: Prometheus,
    measures: &'a mut Vec<Measure>,
    say: ReportProgress<'a>,
}

pub(super) async fn measure(
    options: &FigureOptions,
    say: ReportProgress<'_>,
) -> anyhow::Result<Measured> {
    let mut testbed = FigureCluster::start(&FigureClusterOptions {
        figure: options,
        stream: STREAM,
        workloads: &[],
        rate: 0,
        settings: &[],
    })
    .await?;
    let nodes = testbed.cluster.http_addresses();
    let prometheus = Prometheus::start(&options.binary, testbed.directory(), &nodes).await?;
    let mut measures = Vec::new();
    let watch = Watch {
        testbed: &mut testbed,
        prometheus,
        measures: &mut measures,
        say,
    };
    if let Err(error) = watch.run(options.rounds.unwrap_or(QUIET_SECONDS)).await {
        testbed.note_breakdown(format!("the run broke off: {error:#}"));
    }
    testbed.keep_logs(&options.out)?;
    let conclusion = testbed.conclude(&["killed"]).await?;
    conclusion.keep(&options.out)?;
    measures.extend(of_judgement(&conclusion.judgement, &conclusion.breakdowns));
    Ok(Measured {
        figure: Figure::Alerts.name(),
        seed: options.seed,
        measures,
        details: json!({}),
    })
}

impl Watch<'_> {
    async fn run(mut self, quiet_seconds: u32) -> anyhow::Result<()> {
        let single = TopicName::parse("single")?;
        let topic = NewTopic::new(single.clone())
            .partitions(3)
            .replication_factor(1);
        self.testbed.admin().create_topic(topic).await?;
        self.expect_none(quiet_seconds).await?;
        let ids = self.testbed.cluster.ids();

        (self.say)("a disk is filled, and the only instance of a service falls silent");
        self.register_instance().await?;
        self.testbed
            .cluster
            .node(ids[0])?
            .disk()
            .fill(FULL_BYTES_FREE)?;
        self.expect(&["FlotillaDiskFull", "FlotillaServiceDown"])
            .await?;
        self.testbed.cluster.node(ids[0])?.disk().empty()?;

        (self.say)("a machine fails");
        self.testbed.note_fault("killed");
        self.testbed.kill_with_machine(ids[2])?;
        self.expect(&["FlotillaNodeDown", "FlotillaPartitionsWithoutLeader"])
            .await?;

        (self.say)("the other two nodes are cut off from each other");
        self.testbed.cluster.network().isolate(&ids[1].name())?;
        self.expect(&["FlotillaNoMajority"]).await?;
        self.testbed.start_again(ids[2]).await?;
        self.testbed.wait_whole(WHOLE_TIMEOUT).await?;
        Ok(self.testbed.admin().delete_topic(&single).await?)
    }

    async fn expect_none(&mut self, seconds: u32) -> anyhow::Result<()> {
        (self.say)(&format!("no fault for {seconds} s"));
        let (began, mut fired) = (Instant::now(), BTreeSet::new());
        // Prometheus starts meanwhile.
        self.testbed.load_for(10 * STEP).await;
        while began.elapsed() < seconds * STEP {
            fired.extend(self.prometheus.firing().await?);
            self.testbed.load_for(STEP).await;
        }
        let what = format!("alerts in {seconds} s without faults {fired:?}");
        self.measures.push(Measure::none(what, fired.len()));
        Ok(())
    }

    /// Waits for alerts whose causes have just begun.
    async fn expect(&mut self, alerts: &[&str]) -> anyhow::Result<()> {
        let (began, mut times) = (Instant::now(), vec![None; alerts.len()]);
        while times.contains(&None) && began.elapsed() < ALERT_TIMEOUT {
            let firing = self.prometheus.firing().await?;
            for (alert, time) in alerts.iter().zip(&mut times) {
                *time = time.or_else(|| firing.contains(*alert).then(|| began.elapsed()));
            }
            self.testbed.load_for(STEP).await;
        }
        let measures = alerts.iter().zip(times);
        self.measures
            .extend(measures.map(|(alert, time)| Measure::below(*alert, time, ALERT_TIMEOUT)));
        Ok(())
    }

    /// Nobody renews its lease.
    async fn register_instance(&self) -> anyhow::Result<()> {
        let instance = json!({ "version": "1.0.0", "registration_id": "one", "lease_ms": 10_000 });
        let request = HttpRequest::new("PUT", "/broker/services/auth/instances/one");
        let address = self.testbed.cluster.http_addresses()[0].to_string();
        let response = ask(&address, &request.body(instance.to_string())).await?;
        ensure!(
            response.status < 300,
            "cannot register: {}",
            response.text()
        );
        Ok(())
    }
}
