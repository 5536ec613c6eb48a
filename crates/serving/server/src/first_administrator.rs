//! Enables authentication from the first block on, if the configuration names an administrator's key.

use crate::config::Config;
use access_state::{Change, KeyVerifier, first_administrator_changes};
use anyhow::{Context as _, Result};
use node::Node;
use std::path::Path;
use std::time::Duration;

/// How long a standalone node waits for the administrator to be committed before it listens.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates the first administrator, and rejects every client until it exists. In a cluster, whichever node
/// first becomes the writer creates it.
pub(crate) fn create(config: &Config, node: &Node) -> Result<()> {
    let mut changes = config.access.first_administrator_changes(&node.access())?;
    let is_open =
        config.cluster.is_none() && config.shard_number() == 0 && !node.access().requires_authentication();
    if let (None, Some(file), true) = (&changes, &config.access.administrator_key_file, is_open) {
        changes = Some(changes_for_new_key(file, node).context("--administrator-key-file")?);
        tracing::warn!(file = %file.display(), "creating the first administrator, whose API key is in this file");
    }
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

/// The key is on the disk before the ledger knows it, so that a crash cannot lock everybody out. A key that the file already holds
/// may belong to another ledger, so it is neither used nor lost.
fn changes_for_new_key(file: &Path, node: &Node) -> Result<Vec<Change>> {
    if file.is_file() {
        let mut unused = (1..).map(|number| file.with_added_extension(format!("replaced-{number}")));
        let aside = unused.find(|it| !it.exists()).expect("the range is unbounded");
        std::fs::rename(file, &aside).with_context(|| format!("cannot move {} aside", file.display()))?;
        tracing::warn!(file = %aside.display(), "an earlier key was moved here");
    }
    let key = storage::generate_access_key();
    durable_file::create_new(file, durable_file::Mode::PRIVATE, format!("{key}\n"))
        .with_context(|| format!("cannot create {}", file.display()))?;
    let storage::StoredAccessKey { id, data_key, mac } =
        storage::StoredAccessKey::from_key(&key, node.keys()).expect("the key was just generated");
    let verifier = KeyVerifier { data_key, mac };
    Ok(first_administrator_changes(
        &node.access(),
        "admin".to_owned(),
        id,
        verifier,
    ))
}
