//! A proxy whose connections go silent without being closed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};

use tokio::io::{copy, copy_bidirectional, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

pub(super) struct Relay {
    pub(super) port: u16,
    /// Zero for none: new connections are accepted and stay silent.
    target: Arc<AtomicU16>,
    silences: watch::Sender<()>,
    discarded: Arc<AtomicUsize>,
    _serving: AbortOnDropHandle<()>,
}

impl Relay {
    pub(super) async fn to(target: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (target, silences) = (Arc::new(AtomicU16::new(target)), watch::Sender::new(()));
        let discarded = Arc::new(AtomicUsize::new(0));
        let shared = (
            Arc::clone(&target),
            silences.clone(),
            Arc::clone(&discarded),
        );
        let serving = tokio::spawn(async move {
            let ((target, silences, discarded), mut connections) = (shared, JoinSet::new());
            while let Ok((client, _)) = listener.accept().await {
                let (target, silence) = (target.load(Ordering::SeqCst), silences.subscribe());
                connections.spawn(forward(client, target, silence, Arc::clone(&discarded)));
            }
        });
        Self {
            port,
            target,
            silences,
            discarded,
            _serving: AbortOnDropHandle::new(serving),
        }
    }

    /// The present connections go silent, and new ones go to this port.
    pub(super) fn switch_to(&self, target: u16) {
        self.target.store(target, Ordering::SeqCst);
        self.silences.send_replace(());
    }

    /// Number of silent connections on which a query was sent.
    pub(super) fn lost_queries(&self) -> usize {
        self.discarded.load(Ordering::SeqCst)
    }
}

async fn forward(
    mut client: TcpStream,
    target: u16,
    mut silence: watch::Receiver<()>,
    lost_queries: Arc<AtomicUsize>,
) {
    let mut server = None;
    if target != 0 {
        let server = server.insert(TcpStream::connect(("127.0.0.1", target)).await.unwrap());
        client.set_nodelay(true).unwrap();
        server.set_nodelay(true).unwrap();
        tokio::select! {
            biased;
            _ = silence.changed() => {}
            _ = copy_bidirectional(&mut client, server) => return,
        }
    }
    let mut first = [0];
    if client.peek(&mut first).await.is_ok() && first == *b"Q" {
        lost_queries.fetch_add(1, Ordering::SeqCst);
    }
    let _ = copy(&mut client, &mut sink()).await;
    // The server does not learn that the client has gone.
    std::future::pending::<()>().await;
}
