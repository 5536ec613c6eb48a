//! A host's files as one, made where the cluster's secrets are, for a machine that has none of them.

use crate::files::{FileOwner, RenderedFile, write_host};
use crate::{Host, HostName, Machine, Secrets, TlsMode, Topology, TopologyError, render};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::path::Path;

/// What an administrator keeps for pgBackRest beside the secrets, and where it looks for that.
const OF_PGBACKREST: (&str, &str) = ("pgbackrest.conf", "pgbackrest/conf.d/secrets.conf");

/// All that a machine must be told to become a host, and nothing of the others.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PackedHost {
    host: HostName,
    /// As people wrote it.
    topology: String,
    /// As they were found where the files were made: a machine may know its own name as loopback.
    #[serde(default)]
    addresses: BTreeMap<HostName, IpAddr>,
    tls: Option<TlsMode>,
    files: Vec<RenderedFile>,
}

impl PackedHost {
    /// Those of a host whose topology was read from there; `beside` it lie the secrets.
    ///
    /// # Errors
    /// The disk refuses, or the machine cannot be measured.
    pub fn make(
        file: &Path,
        topology: &Topology,
        host: &Host,
        secrets: &Secrets,
        beside: &Path,
    ) -> Result<Self, TopologyError> {
        let machine = Machine::measure(&host.directories.data)?;
        let mut files = render(topology, host, machine, secrets);
        let kept = beside.join(OF_PGBACKREST.0);
        if topology.pgbackrest.is_some() && kept.exists() {
            files.push(RenderedFile {
                path: OF_PGBACKREST.1.into(),
                owner: FileOwner::Postgres,
                mode: 0o600,
                text: fs::read_to_string(&kept).map_err(|e| TopologyError::io("read", &kept, e))?,
            });
        }
        let address = |host: &Host| Some((host.name.clone(), host.address.ip()?));
        Ok(Self {
            host: host.name.clone(),
            addresses: topology.hosts.iter().filter_map(address).collect(),
            topology: toml_file::read_to_string(file).map_err(|e| TopologyError::io("read", file, e))?,
            tls: topology.tls,
            files,
        })
    }

    /// # Errors
    /// There is no such file, or it is another one.
    pub fn read(path: &Path) -> Result<Self, TopologyError> {
        let text = fs::read(path).map_err(|e| TopologyError::io("read", path, e))?;
        serde_json::from_slice(&text).map_err(|e| TopologyError::io("understand", path, e.into()))
    }

    /// For its owner alone: passwords and keys are in it.
    ///
    /// # Errors
    /// The disk refuses.
    pub fn write(&self, directory: &Path) -> Result<(), TopologyError> {
        let file = RenderedFile {
            path: format!("{}.host", self.host).into(),
            owner: FileOwner::Root,
            mode: 0o600,
            text: serde_json::to_string(self).expect("paths are of plain characters"),
        };
        write_host(directory, &[file])
    }

    /// The cluster, and which of its hosts this is.
    ///
    /// # Errors
    /// What stands there is of another version, and not understood.
    pub fn topology(&self) -> Result<(Topology, HostName), TopologyError> {
        let as_found = |host: &Host, _: &str| Ok(Vec::from_iter(self.addresses.get(&host.name).copied()));
        let mut topology = Topology::parse(&self.topology, Path::new("cluster.toml"), &as_found)?;
        topology.tls = self.tls;
        Ok((topology, self.host.clone()))
    }

    /// Writes them where the host's programs look for them.
    ///
    /// # Errors
    /// The disk refuses, or a user is not there whom a file belongs to.
    pub fn place(&self, host: &Host) -> Result<(), TopologyError> {
        write_host(&host.directories.config, &self.files)
    }
}
