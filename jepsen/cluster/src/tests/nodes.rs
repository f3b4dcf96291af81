//! Injects all faults into a cluster of three real nodes.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_proxy::{Condition, Network, Plan, Route};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::process::Command;
use tokio::task::yield_now;
use tokio::time::timeout;

use super::can_mount;
use crate::{
    CleanedUp, Clocks, Cluster, ClusterError, ClusterOptions, Damage, DiskKind, FileCorruptor,
    Node, NodeId, ProcessError, Status, clean_up, find_binary,
};

const TIMEOUT: Duration = Duration::from_secs(20);
const GIB: u64 = 1 << 30;

fn binary() -> PathBuf {
    find_binary().expect("`make dev` builds the binary")
}

fn options(binary: PathBuf, directory: &TempDir, disks: DiskKind) -> ClusterOptions {
    ClusterOptions {
        nodes: 3,
        zones: None,
        binary,
        directory: directory.path().to_owned(),
        disks,
        settings: vec![(
            "storage.journal_file_bytes".to_owned(),
            "1048576".to_owned(),
        )],
        seed: 1,
        clocks: Clocks::Shared,
    }
}

fn id(id: u64) -> NodeId {
    NodeId::new(id).unwrap()
}

/// Returns the status code of the response to a GET request.
async fn get(http: SocketAddr, path: &str) -> String {
    let mut stream = TcpStream::connect(http).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response.split(' ').nth(1).unwrap_or_default().to_owned()
}

/// Runs a command against the first node, and returns its output.
async fn run(cluster: &Cluster, arguments: &str, input: &str) -> String {
    let mut child = Command::new(binary())
        .args(arguments.split(' '))
        .arg(format!("--bootstrap={}", cluster.client_addresses()[0]))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    child
        .stdin
        .take()
        .unwrap()
        .write_all(input.as_bytes())
        .await
        .unwrap();
    let output = timeout(TIMEOUT, child.wait_with_output())
        .await
        .expect(arguments)
        .unwrap();
    assert!(output.status.success(), "{arguments}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

async fn until_refused(address: SocketAddr) {
    while TcpStream::connect(address).await.is_ok() {
        yield_now().await;
    }
}

/// Connects to a node from the address of another one, and waits until the route between them has counted the
/// connection.
async fn reach_as_peer(network: &Network, from: NodeId, to: NodeId) {
    let ends = (from.name(), to.name());
    let is_between = |route: &&Route| (route.from(), route.to()) == (&*ends.0, &*ends.1);
    let routes = network.routes();
    let route = routes.iter().find(is_between).unwrap();
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((from.address(), 0).into()).unwrap();
    let _dialer = socket.connect(route.address()).await.unwrap();
    let seen = async {
        while route.counts().connections == 0 {
            yield_now().await;
        }
    };
    timeout(TIMEOUT, seen).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_recover_from_kills_pauses_and_power_cuts() {
    if !can_mount() {
        return;
    }
    let binary = binary();
    let directory = TempDir::new().unwrap();
    let disks = DiskKind::Image { bytes: 2 * GIB };
    let options = options(binary, &directory, disks);
    let mut cluster = Cluster::start(options).await.unwrap();
    cluster.wait_all_ready(TIMEOUT).await.unwrap();
    for http in cluster.http_addresses() {
        assert_eq!(get(http, "/readyz").await, "200");
    }

    cluster.kill(id(1)).unwrap();
    assert_eq!(cluster.node_mut(id(1)).unwrap().status(), Status::Down);
    cluster.pause(id(2)).unwrap();
    assert_eq!(cluster.node_mut(id(2)).unwrap().status(), Status::Paused);
    cluster.resume(id(2)).unwrap();
    cluster.start_node(id(1)).unwrap();
    cluster.wait_all_ready(TIMEOUT).await.unwrap();

    let all = cluster.ids();
    cluster.power_cut(&all).await.unwrap();
    for id in all {
        assert!(!cluster.node_mut(id).unwrap().is_alive());
        cluster.start_node(id).unwrap();
    }
    cluster.wait_all_ready(TIMEOUT).await.unwrap();
    assert_eq!(cluster.panics(), [""; 0]);
    assert_eq!(cluster.node(id(1)).unwrap().restart_count(), 2);
    let stopped = cluster.stop(id(3)).await.unwrap();
    assert!(stopped.success(), "{stopped}");
    println!("{}", cluster.describe());

    drop(cluster);
    let left = clean_up(directory.path()).await.unwrap();
    assert_eq!(left, CleanedUp::default(), "nothing outlives its cluster");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_joins_through_the_proxy_and_gets_a_new_disk() {
    let binary = binary();
    let directory = TempDir::new().unwrap();
    let options = options(binary, &directory, DiskKind::Directory);
    let mut cluster = Cluster::start(options).await.unwrap();
    cluster.wait_all_ready(TIMEOUT).await.unwrap();
    let fourth = cluster.add_node().await.unwrap();
    cluster.wait_ready(fourth, TIMEOUT).await.unwrap();
    assert_eq!(cluster.client_addresses().len(), 4);

    let power = cluster.power_cut(&[fourth]).await.unwrap_err();
    assert!(matches!(power, ClusterError::Disk { .. }), "{power}");
    cluster.replace_disk(fourth).await.unwrap();
    let data = cluster.node(fourth).unwrap().data_directory();
    assert!(!data.exists());

    cluster.retire(fourth).await.unwrap();
    assert_eq!(cluster.ids(), [id(1), id(2), id(3)]);
    assert_eq!(cluster.client_addresses().len(), 3);
    let fifth = cluster.add_node().await.unwrap();
    assert_eq!(fifth, id(5), "no id is used again");
}

/// The years in the first and in the last line of the log.
fn years(cluster: &Cluster, node: NodeId) -> (String, String) {
    let log = cluster.node(node).unwrap().log();
    let year = |line: Option<&str>| line.unwrap_or_default().chars().take(4).collect();
    (year(log.lines().next()), year(log.lines().last()))
}

#[tokio::test]
async fn clock_jump_and_cpu_limit_take_effect() {
    if let Err(reason) = Clocks::can_be_set() {
        println!("skipped: {reason}");
        return;
    }
    const DAY_SECONDS: i64 = 86_400;
    let binary = binary();
    let directory = TempDir::new().unwrap();
    let mut options = options(binary, &directory, DiskKind::Directory);
    (options.nodes, options.clocks) = (1, Clocks::Own);
    let mut cluster = Cluster::start(options).await.unwrap();
    cluster.wait_all_ready(TIMEOUT).await.unwrap();
    if let Err(reason) = Node::can_limit_cpu() {
        println!("skipped: {reason}");
    } else {
        let node = cluster.node_mut(id(1)).unwrap();
        node.limit_cpu(50).unwrap();
        node.kill();
        node.start().unwrap();
        cluster.wait_ready(id(1), TIMEOUT).await.unwrap();
        cluster.node_mut(id(1)).unwrap().lift_cpu_limit();
    }
    let (first, last) = years(&cluster, id(1));
    assert_eq!(first, last);
    let node = cluster.node_mut(id(1)).unwrap();
    node.set_clock(2 * 365 * DAY_SECONDS).unwrap();
    cluster.stop(id(1)).await.unwrap();
    let (first, last) = years(&cluster, id(1));
    assert_ne!(first, last, "it says when it was told to stop");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_and_nodes_can_be_cut_off_one_by_one() {
    let binary = binary();
    let directory = TempDir::new().unwrap();
    let options = options(binary, &directory, DiskKind::Directory);
    let mut cluster = Cluster::start(options).await.unwrap();
    cluster.wait_all_ready(TIMEOUT).await.unwrap();
    let network = cluster.network();
    reach_as_peer(network, id(1), id(2)).await;
    let reset = Plan::both(Condition::Reset);
    network.set_plan("client", "node 1", reset).unwrap();
    let [first, second, _] = cluster.http_addresses()[..] else {
        panic!("there are three nodes");
    };
    timeout(TIMEOUT, until_refused(first)).await.unwrap();
    assert_eq!(get(second, "/readyz").await, "200");
    for from in cluster.ids() {
        for to in cluster.ids().into_iter().filter(|to| *to != from) {
            let plan = Plan::both(Condition::Cut);
            network.set_plan(&from.name(), &to.name(), plan).unwrap();
        }
    }
}

#[tokio::test]
async fn damage_is_done_to_the_files_of_a_real_node() {
    let binary = binary();
    let directory = TempDir::new().unwrap();
    let mut options = options(binary, &directory, DiskKind::Directory);
    options.nodes = 1;
    let mut cluster = Cluster::start(options).await.unwrap();
    cluster.wait_all_ready(TIMEOUT).await.unwrap();
    cluster.stop(id(1)).await.unwrap();
    let copies = TempDir::new().unwrap();
    let mut corruptor = FileCorruptor::new(1, copies.path());
    let data = cluster.node(id(1)).unwrap().data_directory();
    assert!(corruptor.keep_copies(&data).unwrap() >= 2);
    cluster.start_node(id(1)).unwrap();
    cluster.wait_all_ready(TIMEOUT).await.unwrap();
    cluster.kill(id(1)).unwrap();
    for damage in Damage::ALL {
        println!("{}", corruptor.corrupt(&data, damage).unwrap());
    }
}

#[tokio::test]
async fn unexpected_exit_is_reported_with_the_log() {
    let binary = binary();
    let directory = TempDir::new().unwrap();
    let mut options = options(binary, &directory, DiskKind::Directory);
    options.settings = vec![("no.such_setting".to_owned(), "1".to_owned())];
    let mut cluster = Cluster::start(options).await.unwrap();
    let ended = cluster.wait_ready(id(1), TIMEOUT).await.unwrap_err();
    let ClusterError::Process(ProcessError::Ended { status, log, .. }) = ended else {
        panic!("{ended}");
    };
    assert!(
        !status.success() && log.contains("no.such_setting"),
        "{log}"
    );
}

#[tokio::test]
async fn the_nodes_of_a_killed_run_are_found_and_ended() {
    if !can_mount() {
        return;
    }
    let binary = binary();
    let directory = TempDir::new().unwrap();
    let mut options = options(binary, &directory, DiskKind::Image { bytes: GIB });
    options.nodes = 2;
    let mut cluster = Cluster::start(options).await.unwrap();
    cluster.wait_all_ready(TIMEOUT).await.unwrap();
    cluster.pause(id(2)).unwrap();
    // A killed process does not run destructors.
    std::mem::forget(cluster);
    let cleaned = clean_up(directory.path()).await.unwrap();
    assert_eq!(cleaned.processes.len(), 2, "{cleaned:?}");
    assert_eq!(cleaned.mount_points.len(), 2, "{cleaned:?}");
    let again = clean_up(directory.path()).await.unwrap();
    assert_eq!(again, CleanedUp::default());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_works_if_a_round_trip_exceeds_the_heartbeat_interval() {
    const ONE_WAY: Duration = Duration::from_millis(85);
    let directory = TempDir::new().unwrap();
    let options = options(binary(), &directory, DiskKind::Directory);
    let mut cluster = Cluster::start(options).await.unwrap();
    cluster.wait_all_ready(TIMEOUT).await.unwrap();
    run(&cluster, "topic create busy --partitions 1", "").await;
    run(&cluster, "topic create idle --partitions 1", "").await;

    let slow = Plan::both(Condition::delay(ONE_WAY, ONE_WAY));
    for (from, to) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
        cluster
            .network()
            .set_plan(&id(from).name(), &id(to).name(), slow)
            .unwrap();
    }
    // These round trips outlast the leases from before.
    for _ in 0..5 {
        run(&cluster, "produce busy", "order").await;
    }
    run(&cluster, "produce idle", "order").await;
    assert_eq!(run(&cluster, "consume idle", "").await, "order\n");
    run(&cluster, "topic create late --partitions 1", "").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_ids_and_timestamps_outlast_a_jump_of_the_leaders_clock() {
    if let Err(reason) = Clocks::can_be_set() {
        println!("skipped: {reason}");
        return;
    }
    let directory = TempDir::new().unwrap();
    let mut options = options(binary(), &directory, DiskKind::Directory);
    options.clocks = Clocks::Own;
    let mut cluster = Cluster::start(options).await.unwrap();
    cluster.wait_all_ready(TIMEOUT).await.unwrap();
    run(&cluster, "topic create orders --partitions 3", "").await;
    let http = cluster.http_addresses()[0].to_string();
    let publish_all = async || {
        for n in 0..30 {
            let request =
                HttpRequest::post("/publish/orders", "{}").header("X-KB-MessageID", n.to_string());
            let response = ask(&http, &request).await.unwrap();
            assert!(response.status < 300, "{}", response.text());
        }
    };
    publish_all().await;

    // The remaining two cannot tell whose clock is right, so each keeps its leaderships.
    cluster.stop(id(3)).await.unwrap();
    cluster.node_mut(id(1)).unwrap().set_clock(3_600).unwrap();
    publish_all().await;
    assert_eq!(
        run(&cluster, "consume orders", "").await.lines().count(),
        30
    );

    let published = ask(&http, &HttpRequest::post("/publish/orders", "{}")).await;
    assert!(published.unwrap().status < 300);
    let printed = run(&cluster, "consume orders --format %T\\n", "").await;
    let mut timestamps_ms: Vec<i64> = printed.lines().map(|line| line.parse().unwrap()).collect();
    timestamps_ms.sort_unstable();
    assert_eq!(timestamps_ms.len(), 31);
    let span_ms = timestamps_ms[30] - timestamps_ms[0];
    assert!(span_ms < 1_800_000, "{timestamps_ms:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rewind_by_hours_ignores_a_jump_of_the_clock() {
    if let Err(reason) = Clocks::can_be_set() {
        println!("skipped: {reason}");
        return;
    }
    let directory = TempDir::new().unwrap();
    let mut options = options(binary(), &directory, DiskKind::Directory);
    options.clocks = Clocks::Own;
    let mut cluster = Cluster::start(options).await.unwrap();
    cluster.wait_all_ready(TIMEOUT).await.unwrap();
    run(&cluster, "topic create orders", "").await;
    run(&cluster, "produce orders", "a\nb\nc\n").await;
    let endpoint = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let create = format!(
        "subscription create audit --topic orders --endpoint http://{}/",
        endpoint.local_addr().unwrap()
    );
    run(&cluster, &create, "").await;
    run(&cluster, "subscription pause audit", "").await;

    cluster.node_mut(id(1)).unwrap().set_clock(7_200).unwrap();
    let http = cluster.http_addresses()[0].to_string();
    let rewind = HttpRequest::post("/v1/subscriptions/audit/rewind", r#"{"hours":1}"#);
    let response = ask(&http, &rewind).await.unwrap();
    assert_eq!(response.status, 202, "{}", response.text());

    let describe = HttpRequest::get("/v1/subscriptions/audit");
    let repeated = until("the rewind has an outcome", TIMEOUT, async || {
        let described = ask(&http, &describe).await.unwrap().json();
        described["outcomes"][0]["rewind"]["repeated"].as_u64()
    });
    assert_eq!(repeated.await, 3);
}
