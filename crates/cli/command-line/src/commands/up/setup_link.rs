//! The link that creates the first administrator. It is a credential, so only a terminal shows it: redirected
//! output may be a log, and gets the path of a private file instead.

use anyhow::Result;
use backup::data_directory::absolute_path;
use node::Node;
use server::config::Config;
use std::io::IsTerminal as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

const FILE_NAME: &str = "setup-link";

pub(super) struct SetupLink {
    url: String,
    pub(super) file: PathBuf,
}

impl SetupLink {
    /// Returns `None` once an administrator exists.
    pub(super) fn issue(config: &Config, node: &Node, address: SocketAddr) -> Result<Option<Self>> {
        let file = absolute_path(&config.node.directory).join(FILE_NAME);
        if node.access().requires_authentication() {
            // A file that remains is harmless, because its link no longer works.
            let _ = std::fs::remove_file(file);
            return Ok(None);
        }
        // Passkeys need a host name.
        let localhost = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
        let is_localhost = address.ip().is_unspecified() || localhost.contains(&address.ip());
        let origin = match &config.server.public_url {
            Some(public_url) => public_url.origin().to_owned(),
            None if is_localhost => format!("http://localhost:{}", address.port()),
            None => format!("http://{address}"),
        };
        let token = gateway::setup_token(node.keys(), UNIX_EPOCH.elapsed()?.as_secs());
        let url = format!("{origin}/login#setup={token}");
        cli_client::key_file::write_private(&file, &url)?;
        Ok(Some(Self { url, file }))
    }

    pub(super) fn print(&self) {
        let minutes = gateway::SETUP_LINK_LIFETIME_S / 60;
        println!(
            "\nThis ledger needs no login yet. To secure it, open its one-time link within {minutes} minutes:"
        );
        match std::io::stdout().is_terminal() {
            true => println!("  {}", self.url),
            false => println!("  the link is in {}", self.file.display()),
        }
    }
}
