//! Opens a stopped ledger in the test's process, for commands that only the system makes.

use node::{Node, NodeOptions, Request, RequestBody};
use std::path::Path;

/// Runs `work` on one shard of a standalone node's data directory.
pub fn with_shard(data: &Path, shard: u32, work: impl FnOnce(&Node)) {
    let mut options = NodeOptions::new(match shard {
        0 => data.to_owned(),
        _ => data.join(format!("shards/{shard}")),
    });
    options.shard = shard;
    options.key_file = Some(data.join("keys"));
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _context = runtime.enter();
    let node = Node::open(&options, |_, _| {}).unwrap();
    work(&node);
    node.stop();
}

pub fn system_request(action: controls_state::Action) -> Request {
    Request {
        actor: ledger::ActorId(0),
        body: RequestBody::Controls(Box::new(controls_state::Command::new(0, action))),
        deadline: None,
    }
}
