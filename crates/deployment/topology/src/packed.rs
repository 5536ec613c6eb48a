//! Bundles a host's rendered files into one file. The bundle is created where the cluster's secrets are
//! stored and installed on a machine that does not have them.

use crate::files::{FileOwner, RenderedFile, write_host};
use crate::{Host, HostName, Machine, Secrets, TlsMode, Topology, TopologyError, render};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::path::Path;

/// The administrator's pgBackRest credentials: the file in the secrets directory, and its destination on a
/// host.
const PGBACKREST_SECRETS: (&str, &str) = ("pgbackrest.conf", "pgbackrest/conf.d/secrets.conf");

/// Everything a machine needs to become one host, without the other hosts' secrets.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct HostBundle {
    host: HostName,
    /// The original text of the topology file.
    topology: String,
    /// The addresses as resolved where the bundle was created. A machine may resolve its own name to
    /// loopback.
    #[serde(default)]
    addresses: BTreeMap<HostName, IpAddr>,
    tls: Option<TlsMode>,
    files: Vec<RenderedFile>,
}

impl HostBundle {
    /// Creates the bundle for a host. `topology_file` is the topology file and `secrets_dir` is the secrets directory.
    ///
    /// # Errors
    /// A file cannot be read, or the machine's resources cannot be measured.
    pub fn create(
        topology_file: &Path,
        topology: &Topology,
        host: &Host,
        secrets: &Secrets,
        secrets_dir: &Path,
    ) -> Result<Self, TopologyError> {
        let machine = Machine::measure(&host.directories.data)?;
        let mut files = render(topology, host, machine, secrets);
        let credentials = secrets_dir.join(PGBACKREST_SECRETS.0);
        if topology.pgbackrest.is_some() && credentials.exists() {
            files.push(RenderedFile {
                path: PGBACKREST_SECRETS.1.into(),
                owner: FileOwner::Postgres,
                mode: 0o600,
                text: fs::read_to_string(&credentials)
                    .map_err(|e| TopologyError::io("read", &credentials, e))?,
            });
        }
        let address = |host: &Host| Some((host.name.clone(), host.address.ip()?));
        Ok(Self {
            host: host.name.clone(),
            addresses: topology.hosts.iter().filter_map(address).collect(),
            topology: toml_file::read_to_string(topology_file)
                .map_err(|e| TopologyError::io("read", topology_file, e))?,
            tls: topology.tls,
            files,
        })
    }

    /// Reads a bundle from a file.
    ///
    /// # Errors
    /// The file cannot be read or is not a host bundle.
    pub fn read(path: &Path) -> Result<Self, TopologyError> {
        let text = fs::read(path).map_err(|e| TopologyError::io("read", path, e))?;
        serde_json::from_slice(&text).map_err(|e| TopologyError::io("parse", path, e.into()))
    }

    /// Writes the bundle so that only its owner can read it, because it contains passwords and keys.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&self, directory: &Path) -> Result<(), TopologyError> {
        let file = RenderedFile {
            path: format!("{}.host", self.host).into(),
            owner: FileOwner::Root,
            mode: 0o600,
            text: serde_json::to_string(self).expect("paths are valid UTF-8"),
        };
        write_host(directory, &[file])
    }

    /// The topology, and the name of the host that this bundle is for.
    ///
    /// # Errors
    /// The embedded topology cannot be parsed, for example because another version wrote it.
    pub fn topology(&self) -> Result<(Topology, HostName), TopologyError> {
        let resolve = |host: &Host, _: &str| Ok(Vec::from_iter(self.addresses.get(&host.name).copied()));
        let mut topology = Topology::parse(&self.topology, Path::new("cluster.toml"), &resolve)?;
        topology.tls = self.tls;
        Ok((topology, self.host.clone()))
    }

    /// The host's files.
    #[must_use]
    pub fn files(&self) -> &[RenderedFile] {
        &self.files
    }

    /// Writes the files to the host's configuration directory.
    ///
    /// # Errors
    /// As [`crate::install_host_files`].
    pub fn install(&self, host: &Host) -> Result<(), TopologyError> {
        crate::install_host_files(host, &self.files)
    }
}
