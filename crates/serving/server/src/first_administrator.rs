//! Enables authentication from the first block on, if the configuration names an administrator's key.

use crate::config::Config;
use anyhow::Result;
use node::Node;
use std::time::Duration;

/// How long a standalone node waits for the administrator to be committed before it listens.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates the first administrator, and rejects every client until it exists. In a cluster, whichever node
/// first becomes the writer creates it.
pub(crate) fn create(config: &Config, node: &Node) -> Result<()> {
    let changes = config.access.first_administrator_changes(&node.access())?;
    // An added shard gets its users from shard 0.
    let Some(changes) = changes.filter(|_| config.shard_number() == 0) else {
        return Ok(());
    };
    node.require_authentication();
    let (done_sender, done_receiver) = std::sync::mpsc::channel();
    let (node, is_standalone) = (node.clone(), config.cluster.is_none());
    std::thread::Builder::new()
        .name("first-key".to_owned())
        .spawn(move || {
            if let Err(reason) = node.bootstrap_administrator(&changes) {
                tracing::error!(%reason, "cannot create the first administrator; all requests are denied");
            }
            let _ = done_sender.send(());
        })?;
    if is_standalone {
        // The write normally commits at once. If the disk is full, the node starts serving anyway.
        let _ = done_receiver.recv_timeout(COMMIT_TIMEOUT);
    }
    Ok(())
}
