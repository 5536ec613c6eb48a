//! Tests a command whose connection breaks or hangs while its request is in flight.

use super::*;
use ledger::{Account, AccountId, LedgerId};
use node::{Node, NodeOptions};
use std::net::SocketAddr;
use std::sync::{Arc, mpsc};
use tokio::io::{copy, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use wire::convert;

const ACCOUNT_ID: AccountId = AccountId(7);
/// Longer than any disk stall observed on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(280);

/// A node behind a relay that drops every response on the first connection.
struct NodeBehindRelay {
    runtime: Runtime,
    node: Node,
    address: String,
    /// Breaks the first connection. Until then it stays open but returns nothing.
    break_connection: Arc<Notify>,
    _directory: tempfile::TempDir,
}

impl NodeBehindRelay {
    fn new() -> Self {
        let directory = tempfile::tempdir().expect("the temporary directory is created");
        let mut options = NodeOptions::new(directory.path());
        options.disk_reserve_bytes = 1 << 20;
        options.segment_bytes = 1 << 20;
        let node = Node::open(&options, |_, _| {}).expect("the node opens");
        let runtime = Runtime::new().expect("the runtime starts");
        let listen = || {
            let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"));
            let listener = listener.expect("a loopback port is free");
            let address = listener.local_addr().expect("the listener is bound");
            (listener, address)
        };
        let ((node_listener, node_address), (relay_listener, address)) = (listen(), listen());
        let config = api::ApiConfig::default();
        // The disk may stall for longer than the default request timeout.
        let bounds = api::RequestBounds::default();
        config.bounds.set(&api::RequestBounds {
            default_timeout_ms: bounds.timeout_max_ms,
            ..bounds
        });
        runtime.spawn(api::serve(
            admin_api::complete_api(),
            node.clone(),
            node_listener,
            config,
            std::future::pending(),
        ));
        let break_connection = Arc::new(Notify::new());
        runtime.spawn(run_relay(relay_listener, node_address, break_connection.clone()));
        Self {
            runtime,
            node,
            address: address.to_string(),
            break_connection,
            _directory: directory,
        }
    }

    /// Creates an account as a command would, and waits until the node has applied it.
    fn create_account(&self) -> mpsc::Receiver<Result<String>> {
        let address = self.address.clone();
        let (sender, result) = mpsc::channel();
        std::thread::spawn(move || sender.send(create_account(&address)));
        let account_exists = async {
            while self
                .node
                .accounts(vec![ACCOUNT_ID])
                .await
                .expect("the lookup succeeds")
                .is_empty()
            {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let waited = self
            .runtime
            .block_on(async { tokio::time::timeout(TIMEOUT, account_exists).await });
        waited.expect("the request arrives");
        result
    }
}

impl Drop for NodeBehindRelay {
    fn drop(&mut self) {
        // Stop the node before its directory is removed.
        self.node.stop();
    }
}

async fn run_relay(relay_listener: TcpListener, node_address: SocketAddr, break_connection: Arc<Notify>) {
    let accept = async || {
        let (client, _) = relay_listener
            .accept()
            .await
            .expect("the relay accepts a connection");
        (
            client,
            TcpStream::connect(node_address).await.expect("the node listens"),
        )
    };
    let (mut client, mut server) = accept().await;
    tokio::spawn(async move {
        let ((mut from_client, _), (_, mut to_server)) = (client.split(), server.split());
        tokio::select! {
            _ = copy(&mut from_client, &mut to_server) => {}
            () = break_connection.notified() => {}
        }
    });
    loop {
        let (mut client, mut server) = accept().await;
        tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
    }
}

fn create_account(address: &str) -> Result<String> {
    let mut remote = GrpcClient::connect(address)?;
    let account = Account {
        id: ACCOUNT_ID,
        ledger: LedgerId(1),
        code: ledger::Code(1),
        ..Account::default()
    };
    let request = proto::CreateAccountsRequest {
        accounts: vec![convert::account_to_wire(&account)],
    };
    let reply = remote.call(request, async |client, request| {
        client.create_accounts(request).await
    })?;
    let reply = convert::account_result_from_wire(&reply.results[0])?;
    Ok(reply.result.name().to_owned())
}

#[test]
fn a_request_is_retried_after_a_broken_connection_until_its_outcome_is_known() {
    let setup = NodeBehindRelay::new();
    let result = setup.create_account();
    setup.break_connection.notify_one();
    let result = result.recv_timeout(TIMEOUT).expect("the command finishes");
    assert_eq!(result.expect("the command succeeds"), "exists");
}

#[test]
fn a_silently_vanished_node_does_not_hang_the_command() {
    let setup = NodeBehindRelay::new();
    let result = setup.create_account();
    let result = result.recv_timeout(TIMEOUT).expect("the command finishes");
    assert_eq!(result.expect("the command succeeds"), "exists");
}

#[test]
fn errors_are_classified_as_retryable_and_as_unknown_outcome() {
    let status_of = |error: api::ApiError| Status::from(error);
    let retry_delay = Duration::from_millis(1);
    let cases = [
        (
            status_of(api::ApiError::Overloaded {
                retry_after: retry_delay,
            }),
            true,
            false,
        ),
        (status_of(api::ApiError::DeadlineExceeded), true, false),
        (status_of(api::ApiError::OutcomeUnknown), true, true),
        (status_of(api::ApiError::AccountNotFound), false, false),
        (status_of(api::ApiError::Internal), false, false),
    ];
    for (status, is_retried, outcome_unknown) in cases {
        assert_eq!(is_retryable(&status), is_retried, "{status:?}");
        assert_eq!(is_outcome_unknown(&status), outcome_unknown, "{status:?}");
    }
}
