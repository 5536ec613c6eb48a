//! A ledger with one process for each shard, whose CPU quotas model separate hosts.

use crate::cpu_quota::CpuQuota;
use crate::target::{BenchServer, own_cpu_seconds, thread_cpu_seconds};
use crate::{BenchArgs, Machine, stream};
use anyhow::{Result, ensure};
use serde_json::json;
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::time::{Duration, Instant};
use wire::v1 as proto;

pub const SHARDS: usize = 4;
/// The share of the machine's cores that the shards get together. The rest is for the clients and the kernel.
const CORES_SHARE: f64 = 0.6;
const START_TIMEOUT: Duration = Duration::from_secs(30);

pub fn cores_per_shard(machine: &Machine) -> f64 {
    (machine.cores as f64 * CORES_SHARE / SHARDS as f64).min(1.0)
}

/// The servers' CPU seconds by the name of the thread.
pub fn thread_usage(servers: &[BenchServer]) -> BTreeMap<String, f64> {
    let mut usage = BTreeMap::new();
    let processes = servers.iter().filter_map(BenchServer::process_id);
    for (name, seconds) in processes.flat_map(thread_cpu_seconds) {
        *usage.entry(name).or_default() += seconds;
    }
    usage
}

fn free_address() -> Result<String> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string())
}

pub struct ShardedLedger {
    pub servers: Vec<BenchServer>,
    /// The high half of each shard's first id.
    pub bases: Vec<u64>,
    _configuration: tempfile::NamedTempFile,
}

impl Drop for ShardedLedger {
    /// Shard 0 goes last, because its directory holds the key file of the others.
    fn drop(&mut self) {
        self.servers.reverse();
    }
}

impl ShardedLedger {
    pub async fn start(args: &BenchArgs, count: usize) -> Result<Self> {
        let configuration = tempfile::NamedTempFile::new()?;
        std::fs::write(&configuration, "[shard]\n")?;
        let args = BenchArgs {
            config: Some(configuration.path().to_owned()),
            ..args.clone()
        };
        let mut servers = vec![BenchServer::start_at(&args, &free_address()?)?];
        let admin = servers[0].endpoint().admin_client()?;
        for number in 1..count {
            servers.push(servers[0].start_shard(&args, number, &free_address()?)?);
            let started = Instant::now();
            // Shard 0 refuses until the new shard's node has reported to it.
            while let Err(error) = admin.put(&format!("/v1/shards/{number}"), &json!({ "weight": 1 })) {
                ensure!(started.elapsed() < START_TIMEOUT, error);
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
        let mut client = stream::connect(servers[0].endpoint()).await?;
        let placement = client.placement(proto::PlacementRequest {}).await?.into_inner();
        Ok(Self {
            servers,
            bases: placement.shards.iter().map(|it| it.prefix << 24).collect(),
            _configuration: configuration,
        })
    }

    /// Gives each shard this many cores, until the result is dropped.
    pub fn limit_cpu(&self, cores: f64) -> Result<Vec<CpuQuota>> {
        let processes = self.servers.iter().filter_map(BenchServer::process_id);
        processes.map(|id| CpuQuota::apply(id, cores)).collect()
    }

    /// The servers' CPU seconds, this process's CPU seconds, and the servers' bytes on disk.
    pub fn usage(&self) -> [f64; 3] {
        let cpu_seconds = self.servers.iter().map(BenchServer::cpu_seconds).sum();
        let disk_bytes: u64 = self.servers.iter().map(BenchServer::disk_bytes).sum();
        [cpu_seconds, own_cpu_seconds(), disk_bytes as f64]
    }
}
