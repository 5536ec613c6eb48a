//! `shanraq serve`: runs a node, standalone or as a member of a cluster.

use anyhow::Result;
use clap::Args;
use node::Node;
use runtime::listening::Listening;
use server::address;
use server::config::Config;
use std::io::Write;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Serve the ledger in a data directory until SIGTERM or SIGINT.
///
/// Accepted requests complete before it exits.
#[derive(Debug, Args)]
pub struct ServeArgs {
    /// Configuration file (TOML). Command-line flags override it.
    #[arg(long)]
    pub config: Option<PathBuf>,
    /// The data directory. An empty ledger is created if it has none.
    #[arg(long)]
    pub dir: Option<PathBuf>,
    /// Address and port for gRPC and REST. Port 0 picks a free port.
    #[arg(long, value_parser = address::parse_listen_address)]
    pub listen: Option<SocketAddr>,
    #[command(flatten)]
    key_store: super::key_store::KeyStoreArgs,
    /// If a standalone ledger has no administrator, create one, and write their API key to this file.
    #[arg(long, value_name = "FILE", env = "SHANRAQ_ADMINISTRATOR_KEY_FILE")]
    pub administrator_key_file: Option<PathBuf>,
    /// Once serving, print one JSON object with the address on stdout.
    #[arg(long)]
    pub json: bool,
}

impl ServeArgs {
    /// Returns the configuration with the command-line flags applied.
    pub fn configuration(&self) -> Result<Config> {
        let mut config = self
            .config
            .as_deref()
            .map_or_else(|| Ok(Config::default()), Config::read)?;
        if let Some(directory) = &self.dir {
            config.node.directory.clone_from(directory);
        }
        if let Some(listen) = self.listen {
            config.server.listen = listen;
        }
        config
            .access
            .administrator_key_file
            .clone_from(&self.administrator_key_file);
        self.key_store.apply_to(&mut config);
        config.check()?;
        Ok(config)
    }
}

/// Serves until a signal arrives, or until the node stops being the writer.
pub fn run(args: &ServeArgs) -> Result<()> {
    let config = args.configuration()?;
    server::run(&config, |address, node| {
        // Standard output may go to a log on a full disk.
        let _ = announce(args.json, address, &config, node);
        Ok(())
    })
}

/// Prints the listening address.
pub fn announce(json: bool, address: SocketAddr, config: &Config, node: &Node) -> Result<()> {
    let height = node.status().height.0;
    let mut output = std::io::stdout().lock();
    if json {
        let listening = Listening {
            address: address.to_string(),
            process_id: std::process::id(),
            height,
        };
        writeln!(output, "{}", serde_json::to_string(&listening)?)?;
    } else {
        let scheme = match config.loaded_tls.serves_tls() {
            true => "https",
            false => "http",
        };
        writeln!(
            output,
            "REST   {scheme}://{address}/v1   (OpenAPI: {scheme}://{address}/openapi.json)"
        )?;
        writeln!(output, "gRPC   {address}             (shanraq.v1.Ledger)")?;
        writeln!(output, "health {scheme}://{address}/healthz /readyz /metrics")?;
    }
    output.flush()?;
    Ok(())
}
