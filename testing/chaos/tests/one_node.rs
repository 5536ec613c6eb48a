//! Runs the load and the checkers against a real node, behind a proxy that drops responses and breaks
//! connections.

use api::ApiConfig;
use chaos::gaps::{RequestKind, longest_gap};
use chaos::history::{
    CallOutcome, Checkpoint, ClientTime, ObservedRow, ObservedState, Violation, check, check_reads,
    check_states, check_timeouts,
};
use chaos::load::{Clients, History, IdSpace, Recorder, THINK_TIME, resolve_unknown};
use chaos::state_reader::{StateReader, View};
use client::Client;
use ledger::{Amount, RowKind};
use node::{Node, NodeOptions};
use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

const ID_SPACE: IdSpace = IdSpace(7);
const SEED: u64 = 11;

/// How the proxy treats traffic.
#[derive(Clone, Copy, PartialEq)]
enum ProxyMode {
    Pass,
    /// Requests are delivered, but responses are dropped.
    DropResponses,
    /// All traffic is blocked, and open connections are closed.
    Cut,
}

struct Setup {
    node: Node,
    reader: StateReader,
    proxy_mode: watch::Sender<ProxyMode>,
    proxy_address: String,
    recorder: Arc<Recorder>,
    _directory: TempDir,
}

impl Drop for Setup {
    fn drop(&mut self) {
        self.node.stop();
    }
}

impl Setup {
    async fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut options = NodeOptions::new(directory.path());
        options.disk_reserve_bytes = 1 << 20;
        options.segment_bytes = 1 << 20;
        let node = Node::open(&options, |_, _| {}).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = listener.local_addr().unwrap();
        tokio::spawn(api::serve(
            admin_api::complete_api(),
            node.clone(),
            listener,
            ApiConfig::default(),
            std::future::pending(),
        ));
        let (proxy_mode, mode) = watch::channel(ProxyMode::Pass);
        let proxy_address = start_proxy(server, mode).await.to_string();
        let direct_client = Client::connect(&format!("http://{server}")).await.unwrap();
        direct_client.submit_accounts(ID_SPACE.accounts()).await.unwrap();
        Self {
            node,
            reader: StateReader::connect(&server.to_string(), View::Linearizable)
                .await
                .unwrap(),
            proxy_mode,
            proxy_address,
            recorder: Arc::default(),
            _directory: directory,
        }
    }

    async fn wait_for_responses(&self, additional: usize) {
        let target = self.recorder.history().marks.len() + additional;
        let deadline = Instant::now() + Duration::from_secs(60);
        while self.recorder.history().marks.len() < target {
            assert!(Instant::now() < deadline, "timed out waiting for responses");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn observe(&self) -> ObservedState {
        self.reader.observe(ID_SPACE).await.unwrap()
    }

    /// Waits until the state stops changing, because some of the last pending transfers expire after a
    /// second.
    async fn observe_final_state(&self) -> ObservedState {
        let mut observed = self.observe().await;
        loop {
            tokio::time::sleep(Duration::from_millis(1_500)).await;
            let current = self.observe().await;
            if current == observed {
                return observed;
            }
            observed = current;
        }
    }
}

async fn start_proxy(server: SocketAddr, mode: watch::Receiver<ProxyMode>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (client, _) = listener.accept().await.unwrap();
            if *mode.borrow() != ProxyMode::Cut {
                tokio::spawn(proxy_connection(client, server, mode.clone()));
            }
        }
    });
    address
}

async fn proxy_connection(mut client: TcpStream, server: SocketAddr, mut mode: watch::Receiver<ProxyMode>) {
    let Ok(mut server) = TcpStream::connect(server).await else {
        return;
    };
    let (mut from_client, mut from_server) = (vec![0; 1 << 16], vec![0; 1 << 16]);
    loop {
        tokio::select! {
            read = client.read(&mut from_client) => match read {
                Ok(count) if count > 0 => server.write_all(&from_client[..count]).await.unwrap(),
                _ => return,
            },
            read = server.read(&mut from_server) => match read {
                Ok(count) if count > 0 && *mode.borrow() == ProxyMode::Pass => {
                    if client.write_all(&from_server[..count]).await.is_err() {
                        return;
                    }
                }
                Ok(count) if count > 0 => {}
                _ => return,
            },
            changed = mode.changed() => if changed.is_err() || *mode.borrow() == ProxyMode::Cut { return },
        }
    }
}

/// Runs the load with both kinds of connection failure, resolves unknown outcomes and reads the final state.
async fn round_with_faults() -> (Setup, History, ObservedState) {
    let setup = Setup::new().await;
    let addresses = [setup.proxy_address.clone()];
    let clients = Clients::start(&setup.recorder, &addresses, ID_SPACE, SEED, THINK_TIME)
        .await
        .unwrap();
    setup.wait_for_responses(400).await;
    for mode in [ProxyMode::DropResponses, ProxyMode::Cut, ProxyMode::DropResponses] {
        setup.proxy_mode.send_replace(mode);
        tokio::time::sleep(Duration::from_millis(300)).await;
        setup.proxy_mode.send_replace(ProxyMode::Cut);
        setup.proxy_mode.send_replace(ProxyMode::Pass);
        setup.wait_for_responses(200).await;
    }
    setup.recorder.stop();
    clients.join().await.unwrap();
    assert_eq!(
        resolve_unknown(&setup.recorder, &setup.proxy_address)
            .await
            .unwrap(),
        0,
        "some outcomes are still unknown"
    );
    let observed = setup.observe_final_state().await;
    let history = setup.recorder.history();
    (setup, history, observed)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_correct_node_passes_and_a_corrupted_history_is_detected() {
    println!("seed {SEED}");
    let (setup, history, observed) = round_with_faults().await;
    assert_eq!(history.unexpected_errors, Vec::<String>::new());
    let unknown = history
        .calls
        .iter()
        .filter(|call| call.outcome == CallOutcome::Unknown)
        .count();
    assert!(unknown > 0, "the proxy should have dropped some responses");
    assert_eq!(check(&history.calls, &observed), []);
    assert_eq!(check_reads(&history.calls, &history.reads, &observed), []);
    let ledger_time = setup.reader.ledger_time(ID_SPACE).await.unwrap();
    let state = setup.reader.read_named_state("node", ID_SPACE).await.unwrap();
    assert_eq!(state.observed, observed);
    assert_eq!(check_timeouts(&observed, ledger_time), []);
    assert_eq!(check_states(ID_SPACE.ledger(), &[state.clone(), state]), []);
    let checkpoint = Checkpoint::new(1, &observed, HashSet::new());
    assert_eq!(checkpoint.check(&setup.observe().await), None);

    let mut missing_row = observed.clone();
    // Removing a row with amount 0 would leave every balance correct.
    let moves_money = |row: &ObservedRow| row.transfer.amount > Amount(0);
    missing_row
        .rows
        .remove(observed.rows.iter().rposition(moves_money).unwrap());
    let violations = check(&history.calls, &missing_row);
    assert!(
        violations
            .iter()
            .any(|v| matches!(v, Violation::Lost(_) | Violation::BalanceDiffers(_)))
    );
    assert!(matches!(
        checkpoint.check(&missing_row),
        Some(Violation::CheckpointChanged { .. })
    ));
    let mut missing_expiry = observed.clone();
    let is_expiry = |row: &ObservedRow| row.kind == RowKind::Expired;
    let expiry = missing_expiry
        .rows
        .remove(observed.rows.iter().rposition(is_expiry).unwrap());
    assert_eq!(
        check_timeouts(&missing_expiry, ledger_time),
        [Violation::NotExpired(expiry.transfer.pending_id)]
    );
    let mut corrupted_reads = history.reads.clone();
    let newest = corrupted_reads
        .iter_mut()
        .max_by_key(|read| read.started)
        .unwrap();
    newest.balances.debits_posted.0 += 1;
    assert!(!check_reads(&history.calls, &corrupted_reads, &observed).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_network_outage_shows_as_a_gap_in_writes_and_reads() {
    let setup = Setup::new().await;
    let addresses = [setup.proxy_address.clone()];
    let clients = Clients::start(&setup.recorder, &addresses, ID_SPACE, SEED, THINK_TIME)
        .await
        .unwrap();
    setup.wait_for_responses(100).await;
    let from = setup.recorder.now();
    setup.proxy_mode.send_replace(ProxyMode::Cut);
    tokio::time::sleep(Duration::from_millis(700)).await;
    setup.proxy_mode.send_replace(ProxyMode::Pass);
    setup.wait_for_responses(200).await;
    let to = setup.recorder.now();
    setup.recorder.stop();
    clients.join().await.unwrap();
    let marks = setup.recorder.history().marks;
    for kind in [RequestKind::Write, RequestKind::Linearizable, RequestKind::Any] {
        let gap = longest_gap(&marks, kind, from, to);
        assert!(gap.service_wide >= Duration::from_millis(600), "{kind:?} {gap:?}");
        assert!(gap.worst_client >= gap.service_wide);
    }
    let gap_before_outage = longest_gap(&marks, RequestKind::Write, ClientTime(0), from);
    assert!(
        gap_before_outage.service_wide
            <= longest_gap(&marks, RequestKind::Write, ClientTime(0), to).service_wide
    );
}
