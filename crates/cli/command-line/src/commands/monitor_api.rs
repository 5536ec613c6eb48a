//! How `shanraq monitor incident` and `shanraq monitor autoscale` reach a monitor. They bypass the nodes, so they work while the
//! ledger is down.

use super::etcd_connection::operator_tls;
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use connect::http::{HttpRequest, HttpResponse};
use incidents::Requester;
use local_cluster::LocalCluster;
use monitor::endpoint::Endpoint;
use monitor::incident_service::Signed;
use runtime::tls_config::TlsArgs;
use serde::Serialize;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::time::Duration;
use topology::{Topology, host_port};

const TIMEOUT: Duration = Duration::from_secs(5);

/// Selects the monitors and the output format.
#[derive(Debug, Args)]
pub struct MonitorArgs {
    /// The directory of a local cluster.
    #[arg(long, global = true, default_value = "/var/lib/shanraq/cluster")]
    dir: PathBuf,
    /// The `cluster.toml` of a deployed cluster, with `secrets` next to it, instead of --dir.
    #[arg(long, global = true, conflicts_with = "dir")]
    topology: Option<PathBuf>,
    /// A monitor's log reader, such as https://h1:7482, instead of --dir or --topology. May be repeated.
    #[arg(long, global = true, value_name = "URL", conflicts_with_all = ["dir", "topology"])]
    monitor_url: Vec<String>,
    /// With --dir or --topology: the region whose monitors to ask. Each region has its own incidents.
    #[arg(long, global = true)]
    region: Option<String>,
    /// With shards: the one whose monitors are asked.
    #[arg(long, global = true, default_value_t = 0)]
    shard: u8,
    #[command(flatten)]
    tls: TlsArgs,
    /// Print JSON.
    #[arg(long, global = true)]
    pub json: bool,
}

/// The monitors of one cluster or region. Any of them can answer.
pub struct Monitors(Vec<Endpoint>);

impl MonitorArgs {
    pub fn topology_file(&self) -> Option<&Path> {
        self.topology.as_deref()
    }

    pub fn open(&self) -> Result<Monitors> {
        let (urls, tls) = match (&self.monitor_url[..], &self.topology) {
            ([], Some(file)) => {
                self.locate(&Topology::read(file)?, file.parent().unwrap_or(Path::new("")))?
            }
            ([], None) => {
                let cluster = LocalCluster::open(&self.dir);
                let cluster = cluster.context("name the cluster with --dir, --topology or --monitor-url")?;
                self.locate(cluster.topology(), cluster.directory())?
            }
            (urls, _) => (urls.to_vec(), self.tls.tls()?),
        };
        let endpoint = |url: &String| Endpoint::new("--monitor-url", url, &tls, TIMEOUT);
        urls.iter().map(endpoint).collect::<Result<_>>().map(Monitors)
    }

    fn locate(&self, topology: &Topology, directory: &Path) -> Result<(Vec<String>, connect::Tls)> {
        ensure!(
            self.region.is_some() == topology.has_regions(),
            "--region: is required for a cluster with regions, and applies to no other"
        );
        let hosts = topology.hosts.iter().filter(|host| {
            host.region == self.region && host.shard == self.shard && topology.has_monitor_service(host)
        });
        let scheme = if topology.tls == Some(topology::TlsMode::On) {
            "https"
        } else {
            "http"
        };
        let url = |host| format!("{scheme}://{}", host_port(host, topology.monitor().ports.logs));
        let urls: Vec<String> = hosts.map(url).collect();
        ensure!(
            !urls.is_empty(),
            "no host of this cluster, region or shard has the role monitor"
        );
        Ok((urls, operator_tls(&self.tls, topology, directory)?))
    }
}

impl Monitors {
    pub fn get(&self, path: &str) -> Result<Value> {
        self.ask(path, HttpRequest::Get)
    }

    /// Makes a change in a person's name. It is recorded once, however many monitors receive it.
    pub fn change(&self, path: &str, name: &str, request: impl Serialize) -> Result<Value> {
        let by = Requester {
            name: name.to_owned(),
            request_id: format!("{:032x}", rand::random::<u128>()),
        };
        self.ask(
            path,
            HttpRequest::Post(&serde_json::to_string(&Signed { by, request })?),
        )
    }

    fn ask(&self, path: &str, request: HttpRequest<'_>) -> Result<Value> {
        let (mut problems, mut not_found) = (Vec::new(), None);
        for monitor in &self.0 {
            let address = monitor.address();
            let HttpResponse { status, body } = match monitor.send(path, request) {
                Ok(response) => response,
                Err(error) => {
                    problems.push(error.to_string());
                    continue;
                }
            };
            let text =
                logs::escape_for_terminal(String::from_utf8_lossy(&body[..body.len().min(500)]).trim());
            match (status, serde_json::from_slice::<Value>(&body)) {
                (200, Ok(document)) if document.is_object() => return Ok(document),
                (400 | 403 | 409, _) => bail!("{text}"),
                (413, _) => bail!("text: is too long"),
                (404, _) if text.starts_with("there is no ") => not_found = Some(text),
                (200 | 404, _) => problems.push(format!(
                    "{address} does not have this service; is it a monitor's log reader, and was the topology \
                     applied after the last upgrade?"
                )),
                _ => problems.push(format!("{address}: HTTP {status} {text}")),
            }
        }
        match not_found {
            Some(text) => bail!("{text}"),
            None => bail!("no monitor could do this: {}", problems.join("; ")),
        }
    }
}

/// A time in nanoseconds, to the second.
pub fn time(nanoseconds: &Value) -> String {
    let time = nanoseconds
        .as_str()
        .and_then(|text| jiff::Timestamp::from_nanosecond(text.parse().ok()?).ok());
    time.map_or("-".to_owned(), |time| format!("{time:.0}"))
}

pub fn print_json(value: &Value) {
    println!("{value:#}");
}
