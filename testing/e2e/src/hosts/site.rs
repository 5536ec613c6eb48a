//! A group of simulated hosts with empty disks on an isolated network.

use super::base::BaseImage;
use super::host::Host;
use super::network::{ADDRESS_PREFIX, Network};
use super::{HOST_NAMES, INITIAL_HOSTS};
use crate::suite::{TestBinaries, recreate_directory};
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};

/// The simulated hosts and their network. The hosts stop when this is dropped.
pub struct Site {
    // Declared first, so that the hosts are dropped before their network.
    pub hosts: Vec<Host>,
    network: Network,
    pub(super) base: BaseImage,
    folder: PathBuf,
}

impl Site {
    /// Starts the hosts listed by [`initial_hosts`], with the packages that the topology requires.
    pub fn start(binaries: &TestBinaries, topology: &str, folder: &Path) -> Result<Self> {
        recreate_directory(&folder.join("backup"))?;
        let file = folder.join("cluster.toml");
        fs::write(&file, topology)?;
        let mut site = Self {
            hosts: Vec::new(),
            base: BaseImage::build(&binaries.shanraq, &binaries.checks, &file)?,
            network: Network::create()?,
            folder: folder.to_owned(),
        };
        for _ in 0..INITIAL_HOSTS {
            site.start_next_host()?;
        }
        Ok(site)
    }

    /// Starts the next host and returns its name and address, or `None` if all are running.
    pub fn start_next_host(&mut self) -> Result<Option<(&'static str, String)>> {
        let Some(name) = HOST_NAMES.get(self.hosts.len()) else {
            return Ok(None);
        };
        let number = self.hosts.len() + 1;
        let host = Host::start(&self.base, &self.network, name, number, &self.folder.join(name))?;
        self.hosts.push(host);
        Ok(Some((name, host_address(number))))
    }

    pub fn host(&self, name: &str) -> Result<&Host> {
        let found = self.hosts.iter().find(|host| host.name() == name);
        found.with_context(|| format!("unknown host {name}"))
    }
}

/// The names and addresses of the initial hosts.
pub fn initial_hosts() -> impl Iterator<Item = (&'static str, String)> {
    HOST_NAMES
        .into_iter()
        .take(INITIAL_HOSTS)
        .zip((1..).map(host_address))
}

pub fn host_address(number: usize) -> String {
    format!("{ADDRESS_PREFIX}{number}")
}
