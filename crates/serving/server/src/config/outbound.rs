//! Loads the settings of a node's connections to external services.

use super::Config;
use anyhow::{Context, Result};
use connect::{Outbound, Proxy};
use std::path::Path;
use topology::OutboundTable;

/// The validated settings of each service.
#[derive(Clone, Debug, Default)]
pub struct LoadedOutbound {
    pub(super) webhooks: Outbound,
    pub(super) witnesses: Outbound,
    pub(super) identity_providers: Outbound,
}

impl LoadedOutbound {
    pub(super) fn read(config: &Config, config_file: &Path) -> Result<Self> {
        Ok(Self {
            webhooks: load("webhooks", &config.webhooks.outbound(), config_file)?,
            witnesses: load("witnesses", &config.witnesses, config_file)?,
            identity_providers: load("identity_providers", &config.identity_providers, config_file)?,
        })
    }
}

/// A relative `ca_file` lies beside the configuration file.
fn load(name: &str, table: &OutboundTable, config_file: &Path) -> Result<Outbound> {
    let proxy = table.proxy.as_deref().map(str::parse::<Proxy>).transpose();
    let directory = config_file.with_file_name("");
    let outbound = Outbound {
        proxy: proxy.with_context(|| format!("{name}.proxy"))?,
        ca_file: table.ca_file.as_ref().map(|file| directory.join(file)),
        allow_tls12: table.allow_tls12,
    };
    if outbound.ca_file.is_some() {
        outbound.tls(true).with_context(|| format!("{name}.ca_file"))?;
    }
    Ok(outbound)
}
