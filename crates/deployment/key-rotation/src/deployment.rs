//! Where a ledger's key file is, how it reaches the processes that read it, and which processes those are.

use connect::{Secret, Token};
use rollout::data_keys::{KeyHolder, PodKeys, key_holders};
use rollout::http::Endpoint;
use rollout::{ClusterError, HostManager};
use std::path::{Path, PathBuf};
use storage::{FileSystem, KeyFile, KeyRing, KeyState, StoredKey, member_proofs};
use topology::{KEYS_FILE, Topology};

/// The processes of one ledger.
pub trait Deployment {
    /// The key file that commands change.
    fn key_file(&self) -> PathBuf;

    /// The processes that must load each change, with credentials from the key file as it is now.
    fn holders(&self) -> Result<Vec<KeyHolder>, ClusterError>;

    /// Delivers the key file, and everything that is derived from it, to the processes. Idempotent.
    fn distribute(&self, progress: &mut dyn FnMut(&str)) -> Result<(), ClusterError>;

    /// The key file in which another region has staged the next key. Without one, the key is generated here.
    fn shared_keys(&self) -> Option<&KeyFile> {
        None
    }

    /// Waits until the ledger's processes that read another key file hold `key` in one of these states.
    fn await_other_region(
        &self,
        _key: &StoredKey,
        _states: &[KeyState],
        _progress: &mut dyn FnMut(&str),
    ) -> Result<(), ClusterError> {
        Ok(())
    }
}

/// Processes on this machine that read the same key file.
#[derive(Debug)]
pub struct Standalone {
    pub key_file: PathBuf,
    /// The node's API, or `None` if it is stopped.
    pub node: Option<Endpoint>,
    /// The metrics listener of each projection.
    pub projections: Vec<Endpoint>,
}

impl Deployment for Standalone {
    fn key_file(&self) -> PathBuf {
        self.key_file.clone()
    }

    fn holders(&self) -> Result<Vec<KeyHolder>, ClusterError> {
        let mut node = self.node.clone();
        if let (Some(node), Ok(keys)) = (&mut node, KeyRing::read_file(&FileSystem, &self.key_file)) {
            node.token = Token::Member(Secret::new(member_proofs(&keys).swap_remove(0)));
        }
        let nodes = node.iter().map(|endpoint| ("node", endpoint));
        let projections = self.projections.iter().map(|endpoint| ("projection", endpoint));
        let holders = nodes.chain(projections).map(|(kind, endpoint)| KeyHolder {
            name: format!("{kind} at {endpoint}"),
            endpoint: endpoint.clone(),
        });
        Ok(holders.collect())
    }

    fn distribute(&self, _: &mut dyn FnMut(&str)) -> Result<(), ClusterError> {
        Ok(())
    }
}

impl Deployment for PodKeys<'_> {
    fn key_file(&self) -> PathBuf {
        self.secrets_dir.join(KEYS_FILE)
    }

    fn holders(&self) -> Result<Vec<KeyHolder>, ClusterError> {
        self.nodes()
    }

    fn distribute(&self, progress: &mut dyn FnMut(&str)) -> Result<(), ClusterError> {
        (self.replace_pods)(progress)
    }

    fn shared_keys(&self) -> Option<&KeyFile> {
        self.shared_keys.as_ref()
    }

    fn await_other_region(
        &self,
        key: &StoredKey,
        states: &[KeyState],
        progress: &mut dyn FnMut(&str),
    ) -> Result<(), ClusterError> {
        PodKeys::await_other_region(self, key, states, progress)
    }
}

/// A cluster on hosts, which receives the key file and the monitoring key through a rollout.
pub struct Cluster<'a> {
    pub topology: &'a Topology,
    pub secrets_dir: &'a Path,
    pub host_manager: &'a dyn HostManager,
}

impl Deployment for Cluster<'_> {
    fn key_file(&self) -> PathBuf {
        self.secrets_dir.join(KEYS_FILE)
    }

    fn holders(&self) -> Result<Vec<KeyHolder>, ClusterError> {
        key_holders(self.topology, self.secrets_dir)
    }

    fn distribute(&self, progress: &mut dyn FnMut(&str)) -> Result<(), ClusterError> {
        rollout::roll_out(self.topology, self.secrets_dir, self.host_manager, progress).map(drop)
    }
}
