//! A node on a real disk, and the requests that several tests send to it.

use fixtures::{account, events, transfer};
use ledger::ActorId;
use node::{Node, NodeOptions, Reply, Request, RequestBody};
use std::ops::Range;
use std::path::{Path, PathBuf};

/// Low row thresholds evict ids from memory, so a restarted node must look them up in the index.
pub fn options(directory: &Path) -> NodeOptions {
    NodeOptions {
        snapshot_rows: 100,
        index_flush_rows: 64,
        segment_bytes: 1 << 20,
        disk_reserve_bytes: 0,
        ..NodeOptions::new(directory)
    }
}

pub fn open(directory: &Path) -> Node {
    Node::open(&options(directory), |_, _| {}).expect("the node opens")
}

pub fn request(body: RequestBody) -> Request {
    Request {
        actor: ActorId(0),
        body,
        deadline: None,
    }
}

pub async fn call(node: &Node, body: RequestBody) -> Reply {
    node.submit_and_wait(request(body))
        .await
        .expect("the node replies")
}

/// Opens the accounts 1 and 2.
pub fn two_accounts() -> RequestBody {
    RequestBody::CreateAccounts(events(vec![account(1), account(2)]))
}

pub fn transfers(ids: Range<u128>, amount: u128) -> RequestBody {
    RequestBody::CreateTransfers(events(ids.map(|id| transfer(id, amount)).collect()))
}

pub fn stop(node: &Node) {
    tokio::task::block_in_place(|| node.stop());
}

pub fn list_files_recursively(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        if entry.file_type().unwrap().is_dir() {
            files.extend(list_files_recursively(&entry.path()));
        } else {
            files.push(entry.path());
        }
    }
    files.sort();
    files
}
