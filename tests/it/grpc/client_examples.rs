//! The examples of the Rust client run against a cluster.

use flotilla_harness::cluster::Cluster;
use flotilla_harness::phase::phase;

macro_rules! examples {
    ($($name:ident = $path:literal;)*) => {
        $(
            #[path = $path]
            #[allow(dead_code, unreachable_pub, reason = "its main function is for cargo")]
            mod $name;
        )*

        async fn run_all(bootstrap: &str) {
            $(
                phase(stringify!($name));
                $name::run(bootstrap).await.unwrap();
            )*
        }
    };
}

examples! {
    hello = "../../../examples/rust/hello.rs";
    publish_once = "../../../examples/rust/publish_once.rs";
    events = "../../../examples/rust/events.rs";
    group = "../../../examples/rust/group.rs";
    job = "../../../examples/rust/job.rs";
    topics = "../../../examples/rust/topics.rs";
}

#[tokio::test(flavor = "multi_thread")]
async fn every_example_of_the_rust_client_runs() {
    let cluster = Cluster::start(1).await;
    let bootstrap = cluster.bootstrap();
    run_all(bootstrap.first().unwrap()).await;
}
