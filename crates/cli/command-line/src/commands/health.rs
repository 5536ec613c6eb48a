//! `shanraq node health`: a health check for container images that contain no other tools.

use anyhow::{Context, Result};
use clap::Args;
use cli_client::admin_client::AdminClient;
use cli_client::grpc::RemoteArgs;
use connect::Address;
use connect::http::{self, HttpRequest, Options};
use server::config::Config;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Short, because health checks are repeated frequently.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Check that a node responds. Exits with 1 if it does not.
#[derive(Debug, Args)]
pub struct HealthArgs {
    /// Check the local node with this configuration file, using its address and certificates instead of
    /// --address.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Also check that the node accepts requests, and exit with 2 if not. A node with a full disk responds
    /// but is not ready.
    #[arg(long)]
    ready: bool,
    #[command(flatten)]
    remote: RemoteArgs,
}

/// Runs the command. Returns false if the node responds but fails the check.
pub fn run(args: &HealthArgs) -> Result<bool> {
    let (address, options) = match &args.config {
        Some(file) => target_from_config(file)?,
        None => AdminClient::unauthenticated(&args.remote)?.into_parts(),
    };
    let path = if args.ready { "/readyz" } else { "/healthz" };
    let options = Options {
        within: TIMEOUT,
        ..options
    };
    let response = http::send(&address, path, HttpRequest::Get, &options)
        .with_context(|| format!("no response from a node at {address}"))?;
    if args.remote.json {
        println!("{}", String::from_utf8_lossy(&response.body));
    } else {
        let state = match (response.status, args.ready) {
            (200, false) => "is up",
            (200, true) => "is ready",
            _ => "is not ready",
        };
        println!("{address} {state}");
    }
    Ok(response.status == 200)
}

/// Returns the address and options for reaching a configured node from its own machine.
pub(super) fn target_from_config(file: &Path) -> Result<(Address, Options)> {
    let config = Config::read(file)?;
    let scheme = if config.loaded_tls.serves_tls() {
        "https"
    } else {
        "http"
    };
    let address = local_address(config.server.listen).to_string();
    let tls = config
        .loaded_tls
        .outbound_tls()
        .for_url(&format!("{scheme}://{address}"))?;
    let options = Options {
        tls,
        ..Options::new(TIMEOUT)
    };
    Ok((Address::parse("server.listen", &address)?, options))
}

/// Maps a wildcard listen address to loopback.
fn local_address(listen: SocketAddr) -> SocketAddr {
    let ip = match listen.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(ip) if ip.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    SocketAddr::new(ip, listen.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_listen_address_is_checked_on_loopback() {
        for (listen, expected) in [
            ("0.0.0.0:7400", "127.0.0.1:7400"),
            ("[::]:7400", "[::1]:7400"),
            ("192.0.2.1:7410", "192.0.2.1:7410"),
        ] {
            assert_eq!(local_address(listen.parse().unwrap()).to_string(), expected);
        }
    }
}
