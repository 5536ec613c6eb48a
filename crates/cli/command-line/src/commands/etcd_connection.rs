//! Options that locate a cluster's etcd, for commands that talk only to etcd.

use anyhow::{Context, Result, ensure};
use clap::Args;
use connect::Tls;
use etcd::Client;
use local_cluster::LocalCluster;
use rollout::operator_credentials;
use runtime::tls_config::TlsArgs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use topology::Topology;

/// Timeout for one attempt against one endpoint.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// Locates etcd from `--etcd`, `--topology` or the local cluster, in that order.
#[derive(Debug, Args)]
pub struct EtcdArgs {
    /// The directory of a local cluster started with `up`.
    #[arg(long, default_value = "/var/lib/shanraq/cluster")]
    dir: PathBuf,
    /// The topology file, `cluster.toml`, instead of --dir.
    #[arg(long)]
    topology: Option<PathBuf>,
    /// Comma-separated etcd client URLs (`http://host:port` or `https://host:port`), instead of --dir or
    /// --topology.
    #[arg(long, value_delimiter = ',')]
    etcd: Vec<String>,
    /// With regions: the one whose etcd is used. Default: the first.
    #[arg(long, conflicts_with = "etcd")]
    region: Option<String>,
    /// With shards: the one whose etcd is used.
    #[arg(long, conflicts_with = "etcd", default_value_t = 0)]
    shard: u8,
    #[command(flatten)]
    tls: TlsArgs,
    /// The ledger's name.
    #[arg(long, default_value = "main")]
    ledger: String,
    /// The cluster name (Patroni's scope), which locates the sentinel's off switch. Default: the topology's
    /// name, or `shanraq`.
    #[arg(long)]
    scope: Option<String>,
}

/// An etcd client, with the ledger and scope that select its keys.
pub struct EtcdConnection {
    pub etcd: Arc<Client>,
    pub ledger: String,
    pub scope: String,
}

impl EtcdArgs {
    /// Creates the client without connecting. Must be called inside a Tokio runtime.
    pub fn connect(&self) -> Result<EtcdConnection> {
        let (endpoints, cluster_name) = self.endpoints_and_cluster_name()?;
        live_settings::check_ledger_name(&self.ledger)?;
        let ledger = match self.shard > 0 && self.ledger == topology::LEDGER {
            true => self.read_topology()?.0.shard(self.shard)?.ledger_name(),
            false => self.ledger.clone(),
        };
        Ok(EtcdConnection {
            etcd: Arc::new(Client::with_tls(&endpoints, ATTEMPT_TIMEOUT, &self.tls()?).context("--etcd")?),
            ledger,
            scope: self.scope.clone().unwrap_or(cluster_name),
        })
    }

    fn endpoints_and_cluster_name(&self) -> Result<(Vec<String>, String)> {
        if !self.etcd.is_empty() {
            return Ok((self.etcd.clone(), "shanraq".to_owned()));
        }
        let topology = self.read_topology()?.0.shard(self.shard)?;
        let topology = topology.database_site().into_owned();
        let region = match &self.region {
            Some(name) => Some(topology.region(name)?),
            None => topology.full_regions().next(),
        };
        let endpoints = region.map_or_else(|| topology.etcd_urls(), |it| topology.site(it).etcd_urls());
        ensure!(!endpoints.is_empty(), "no host there has the role etcd");
        Ok((endpoints, topology.name))
    }

    /// Returns the topology and the directory that contains it.
    pub fn read_topology(&self) -> Result<(Topology, PathBuf)> {
        if let Some(path) = &self.topology {
            let base_dir = path.parent().unwrap_or(Path::new("")).to_owned();
            return Ok((Topology::read(path)?, base_dir));
        }
        let cluster = LocalCluster::open(&self.dir)
            .context("no local cluster found; use --topology or --etcd to select another")?;
        Ok((cluster.topology().clone(), cluster.directory().to_owned()))
    }

    /// The topology file, if `--topology` was given.
    pub fn topology_file(&self) -> Option<&Path> {
        self.topology.as_deref()
    }

    fn tls(&self) -> Result<Tls> {
        match self.etcd.is_empty() {
            true => {
                let (topology, base_dir) = self.read_topology()?;
                operator_tls(&self.tls, &topology, &base_dir)
            }
            false => self.tls.tls(),
        }
    }
}

/// Returns the TLS settings for operator commands: the certificate from the command line, or else the one in
/// the secrets next to the topology. `SHANRAQ_CA_FILE` alone is not enough, because etcd requires a
/// client certificate.
pub fn operator_tls(args: &TlsArgs, topology: &Topology, base_dir: &Path) -> Result<Tls> {
    let tls = args.tls()?;
    if args.certificate.is_some() {
        return Ok(tls);
    }
    match (operator_credentials(&base_dir.join("secrets"), topology), tls) {
        (Ok(Some(credentials)), _) => Ok(Tls::On(credentials)),
        (Err(error), Tls::Off) => Err(error.into()),
        (_, tls) => Ok(tls),
    }
}

impl EtcdConnection {
    /// The prefix of all of the ledger's keys.
    pub fn key_prefix(&self) -> String {
        format!("/shanraq/{}/", self.ledger)
    }

    /// Whether the sentinel is disabled (docs/development/sentinel.md).
    pub async fn sentinel_is_off(&self) -> Result<bool> {
        let key = format!("/shanraq/{}/sentinel/off", self.scope);
        let response = self
            .etcd
            .range("read the off switch", &etcd::key_range(&key))
            .await?;
        Ok(!response.kvs.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct TestCli {
        #[command(flatten)]
        place: EtcdArgs,
    }

    fn parse_args(args: &[&str]) -> EtcdArgs {
        TestCli::try_parse_from([&["test"], args].concat()).unwrap().place
    }

    /// Two hosts, one of which has etcd.
    const TOPOLOGY: &str = "name = \"bank\"\nnodes = false\n[durability]\nmode = \"local\"\n\
        [ports]\netcd_client = 12379\n\
        [[hosts]]\nname = \"h1\"\naddress = \"192.0.2.1\"\nroles = [\"etcd\", \"postgres\"]\n\
        [[hosts]]\nname = \"h2\"\naddress = \"192.0.2.2\"\nroles = [\"balancer\"]\n";

    #[test]
    fn etcd_is_found_from_endpoints_a_topology_or_a_cluster_directory() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("cluster.toml");
        std::fs::write(&file, TOPOLOGY).unwrap();
        let (directory_path, file) = (directory.path().to_str().unwrap(), file.to_str().unwrap());
        let expected = (vec!["http://192.0.2.1:12379".to_owned()], "bank".to_owned());
        assert_eq!(
            parse_args(&["--topology", file])
                .endpoints_and_cluster_name()
                .unwrap(),
            expected
        );
        assert_eq!(
            parse_args(&["--dir", directory_path])
                .endpoints_and_cluster_name()
                .unwrap(),
            expected
        );
        let explicit = parse_args(&["--etcd", "http://a:1,http://b:2", "--dir", directory_path]);
        let (endpoints, _) = explicit.endpoints_and_cluster_name().unwrap();
        assert_eq!(endpoints, ["http://a:1", "http://b:2"]);
        let missing_directory = directory.path().join("gone");
        let error = parse_args(&["--dir", missing_directory.to_str().unwrap()])
            .endpoints_and_cluster_name()
            .unwrap_err();
        assert!(
            format!("{error:#}").contains("--etcd to select another"),
            "{error:#}"
        );
    }

    #[tokio::test]
    async fn an_invalid_ledger_or_endpoint_is_named_in_the_error() {
        let error_for = |args: &[&str]| format!("{:#}", parse_args(args).connect().err().unwrap());
        assert!(error_for(&["--etcd", "http://a:1", "--ledger", "a/b"]).contains("ledger: "));
        assert!(error_for(&["--etcd", "http://a b"]).contains("--etcd"));
    }
}
