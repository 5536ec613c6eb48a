//! Separates the network-facing node, and the projection that shares its keys, from PostgreSQL and the rest of a
//! dedicated host: they get their own user, and systemd's sandbox.

use crate::files::{FileOwner, RenderedFile};
use crate::{Drills, Host, ProcessKind, Topology, TopologyError};
use std::path::PathBuf;

/// The socket in the run directory through which an isolated node watches and stops the local PostgreSQL.
pub const POSTMASTER_SOCKET: &str = "postmaster.sock";

/// The files and directories that only nodes and projections may read, relative to the configuration directory.
const NODE_FILES: [&str; 6] = [
    "ledger-keys",
    "writer.password",
    "projector.password",
    "tls/node",
    "tls/public",
    "tls/projection",
];

/// `/proc` keeps its system-wide files, from which a node reads the machine's memory. `@system-service` includes the
/// calls that set a thread's priority.
const SANDBOX: &str = "ProtectSystem=strict
UMask=0077
CapabilityBoundingSet=
PrivateDevices=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
MemoryDenyWriteExecute=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM
";

impl Topology {
    /// The user that runs nodes and projections.
    #[must_use]
    pub fn node_user(&self) -> FileOwner {
        match self.isolate_nodes {
            true => FileOwner::Shanraq,
            false => FileOwner::Postgres,
        }
    }
}

pub(crate) fn check(topology: &Topology) -> Result<(), TopologyError> {
    match topology.isolate_nodes && topology.kubernetes.is_some() {
        true => Err(TopologyError::field(
            "isolate_nodes",
            "does not apply to pods, which are isolated anyway",
        )),
        false => Ok(()),
    }
}

/// Gives the nodes' secrets to their user.
pub(crate) fn assign_owner(topology: &Topology, files: &mut [RenderedFile]) {
    let is_node_file = |file: &&mut RenderedFile| NODE_FILES.iter().any(|name| file.path.starts_with(name));
    for file in files.iter_mut().filter(is_node_file) {
        file.owner = topology.node_user();
    }
}

/// The sandbox settings of a unit. Empty for a service that is not isolated.
pub(crate) fn unit_settings(topology: &Topology, host: &Host, kind: ProcessKind) -> String {
    match kind {
        ProcessKind::Node if topology.isolate_nodes => {
            // The dash lets a node start while a backup volume is missing.
            let shared = shared_directories(topology).map(|path| format!(" -{}", path.display()));
            let own = host.directories.node();
            format!(
                "{SANDBOX}ReadWritePaths={}{}\n",
                own.display(),
                shared.collect::<String>()
            )
        }
        ProcessKind::Projection if topology.isolate_nodes => SANDBOX.to_owned(),
        _ => String::new(),
    }
}

/// The directories of the archive, the drills, the Parquet export and the account keys.
fn shared_directories(topology: &Topology) -> impl Iterator<Item = PathBuf> {
    let archive = topology.archive.as_ref();
    let drills = archive.and_then(|it| match &it.drill {
        Some(Drills::Planned(plan)) => plan.directory.clone(),
        _ => None,
    });
    let stores = archive
        .map(|it| &it.url)
        .into_iter()
        .chain(archive.and_then(|it| it.second.as_ref()).map(|it| &it.url))
        .chain(topology.parquet.iter().map(|it| &it.url))
        .chain(topology.privacy.iter().map(|it| &it.key_store));
    let stores = stores.map(|url| PathBuf::from(url.strip_prefix("file://").unwrap_or(url)));
    stores.filter(|path| path.is_absolute()).chain(drills)
}
