//! Measures the throughput of single transfers from many concurrent callers, with the node and the client in
//! one process.
//!
//! `cargo run --release -p shanraq-client --example calls -- [callers] [seconds]`

use api::ApiConfig;
use ledger::{Account, AccountId, Amount, Code, CreateTransferResult, LedgerId, Transfer, TransferId};
use node::{Node, NodeOptions};
use shanraq_client::{Client, Options};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;

const ACCOUNTS: u64 = 8_000;

fn numeric_argument(position: usize, default: u64) -> u64 {
    std::env::args()
        .nth(position)
        .map_or(default, |text| text.parse().expect("arguments must be numbers"))
}

fn transfer(i: u64) -> Transfer {
    Transfer {
        id: TransferId(u128::from(i) + 1),
        debit_account_id: AccountId(u128::from(i * 7 % ACCOUNTS) + 1),
        credit_account_id: AccountId(u128::from((i * 7 + 1) % ACCOUNTS) + 1),
        amount: Amount(1),
        ledger: LedgerId(1),
        code: Code(1),
        ..Transfer::default()
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let (callers, seconds) = (numeric_argument(1, 1_024), numeric_argument(2, 5));
    for shared_requests in [1, 2, 4] {
        let directory = tempfile::tempdir()?;
        let node = Node::open(&NodeOptions::new(directory.path()), |_, _| {})?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let endpoint = format!("http://{}", listener.local_addr()?);
        let served_node = node.clone();
        tokio::spawn(api::serve(
            admin_api::complete_api(),
            served_node,
            listener,
            ApiConfig::default(),
            std::future::pending(),
        ));
        let options = Options {
            shared_requests,
            ..Options::default()
        };
        let client = Client::connect_with(&endpoint, options).await?;
        let account = |id| Account {
            id: AccountId(u128::from(id)),
            ledger: LedgerId(1),
            code: Code(1),
            ..Account::default()
        };
        client
            .submit_accounts((1..=ACCOUNTS).map(account).collect())
            .await?;
        let next_index = Arc::new(AtomicU64::new(0));
        let height_before = node.status().height;
        let started = Instant::now();
        let deadline = started + Duration::from_secs(seconds);
        let calls: Vec<_> = (0..callers)
            .map(|_| {
                let (client, next_index) = (client.clone(), next_index.clone());
                tokio::spawn(async move {
                    while Instant::now() < deadline {
                        let request = transfer(next_index.fetch_add(1, Ordering::Relaxed));
                        let reply = client.transfer(request).await.expect("the node should respond");
                        assert_eq!(reply.result, CreateTransferResult::Created);
                    }
                })
            })
            .collect();
        for call in calls {
            call.await?;
        }
        let (transfer_count, elapsed_s) = (
            next_index.load(Ordering::Relaxed),
            started.elapsed().as_secs_f64(),
        );
        let blocks = node.status().height.0 - height_before.0;
        let rate = transfer_count as f64 / elapsed_s;
        println!(
            "{{\"callers\":{callers},\"shared_requests\":{shared_requests},\"transfers\":{transfer_count},\"blocks\":{blocks},\"per_second\":{rate:.0}}}"
        );
        tokio::task::spawn_blocking(move || node.stop()).await?;
    }
    Ok(())
}
